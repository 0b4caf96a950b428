/** Records operator commands and their outcomes in the node's event history. */
import type { AccessControl } from '../../api/access/access-control.ts';
import { findPolicy } from '../../api/management/methods.ts';
import type { Caller } from '../../model/access.ts';
import type { History } from '../../model/ports/history.ts';

/** The request fields that identify the subject of a command. None of them contains a secret. */
const SUBJECT_FIELDS = ['nodeId', 'name', 'operation', 'holder', 'reason', 'user'] as const;

/** Records a command. `problem` is the reason why it failed, or undefined if it succeeded. */
export function noteCommand(
  { history, access }: { readonly history: History | undefined; readonly access: AccessControl },
  method: string,
  { request, caller }: { readonly request: unknown; readonly caller: Caller },
  problem: string | undefined,
): void {
  if (history === undefined || !isCommand(method)) return;
  const name = method.slice(method.lastIndexOf('/') + 1);
  const fields = request as Readonly<Record<string, unknown>>;
  const named = SUBJECT_FIELDS.map((field) => fields[field]).filter(
    (value) => typeof value === 'string' && value !== '',
  );
  if (name === 'DeleteEntity') named.push(`of the class ${String(fields['className'])}`);
  if (named[0] === 'list') return;
  const node = fields['nodeId'];
  const text = [methodToWords(name), ...new Set(named)].join(' ');
  history.note({
    kind: 'command',
    what: problem === undefined ? 'done' : 'failed',
    ...(typeof node === 'string' && node !== '' && { node }),
    text: problem === undefined ? text : `${text}: ${problem}`,
    by: callerName(access, caller),
  });
}

function isCommand(method: string): boolean {
  const policy = findPolicy(method);
  return policy?.mutates === true && (policy.permission === 'operate' || policy.permission === 'admin');
}

function callerName(access: AccessControl, caller: Caller): string {
  const { user, node } = access.principalOf(caller);
  return user ?? node ?? caller.address;
}

/** Converts a method name to words, for example `TakeRestartPermit` to "take restart permit". */
function methodToWords(method: string): string {
  return method.replaceAll(/(?<=.)([A-Z])/g, ' $1').toLowerCase();
}
