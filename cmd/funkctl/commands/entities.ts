/** `funkctl entities`: lists, shows and deletes entities, and lists their failing alarms. */
import type { EntityAddress, EntityFilter, SavedEntity } from '../../../src/client.ts';
import { ENTITY_LIST_MAX } from '../../../src/model/workloads/entity-requests.ts';
import { shellWord } from '../../../src/model/text/printed-text.ts';
import { withVoter } from '../any-node.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printPairs, printTable } from '../output.ts';

export type EntityFlags = Omit<EntityFilter, 'className'>;

export async function listEntities(filter: EntityFilter, options: GlobalOptions): Promise<void> {
  const { entities, more } = await readList(filter, (limit) =>
    withVoter(options, (client) => client.operations.listEntities({ ...filter, limit })),
  );
  if (options.json) return printJson({ entities, more });
  const rows = entities.map((one) => [one.key, one.owner, String(one.stateBytes), formatAlarm(one)]);
  printTable([['KEY', 'OWNER', 'BYTES', 'ALARM'], ...rows]);
  const last = entities.at(-1);
  if (more && last !== undefined)
    printNotice(`There are more. Continue with --after ${printable(shellWord(last.key))}`);
}

export async function showEntity(address: EntityAddress, options: GlobalOptions): Promise<void> {
  const entity = await withVoter(options, (client) => client.operations.getEntity(address));
  if (entity === undefined) throw notSaved(address);
  if (options.json) return printJson(entity);
  const { className, key, owner, alarmFailures, alarmError, stateJson } = entity;
  const failures = alarmFailures === 0 ? '' : ` (failures: ${alarmFailures}; ${alarmError})`;
  printPairs([
    ['Entity', `${className}/${key}`],
    ['Owner', owner],
    ['Alarm', formatAlarm(entity) + failures],
  ]);
  printLine(`State:   ${printable(stateJson)}`);
}

export async function deleteEntity(address: EntityAddress, options: GlobalOptions): Promise<void> {
  if (!(await withVoter(options, (client) => client.operations.deleteEntity(address)))) throw notSaved(address);
  const deleted = `${address.className}/${address.key}`;
  if (options.json) printJson({ deleted });
  else printLine(`${printable(deleted)} deleted`);
}

export async function listFailingAlarms(flags: EntityFlags, options: GlobalOptions): Promise<void> {
  const { entities, more } = await readList(flags, (limit) =>
    withVoter(options, (client) => client.operations.failingAlarms({ ...flags, limit })),
  );
  if (options.json) return printJson({ entities, more });
  const rows = entities.map((one) => [
    one.className,
    one.key,
    formatAlarm(one),
    `${one.alarmFailures}`,
    one.alarmError,
  ]);
  printTable([['CLASS', 'KEY', 'DUE', 'FAILURES', 'LAST ERROR'], ...rows]);
  if (more) printNotice('There are more. Raise --limit to see them');
}

/** Reads one entity beyond the limit, to find out whether there are more. */
async function readList(
  flags: EntityFlags,
  read: (limit: number) => Promise<SavedEntity[]>,
): Promise<{ readonly entities: readonly SavedEntity[]; readonly more: boolean }> {
  const limit = flags.limit || ENTITY_LIST_MAX;
  const found = await read(limit + 1);
  return { entities: found.slice(0, limit), more: found.length > limit };
}

function formatAlarm({ alarmAtMs }: SavedEntity): string {
  return alarmAtMs === 0 ? 'none' : new Date(alarmAtMs).toISOString();
}

function notSaved({ className, key }: EntityAddress): ExitError {
  return new ExitError(EXIT_REFUSED, `${className}/${key} has no saved state`);
}
