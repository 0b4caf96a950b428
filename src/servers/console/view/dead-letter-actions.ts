/** The actions for a queue's dead letters. They run the code of `funkctl queues` in the page. */
import { type DeadLetterChange, DeadLetters, type DeadLetterStore } from '../../../api/dead-letter-changes.ts';
import { errorMessage } from '../../../model/text/error-text.ts';
import { shellOperands } from '../../../model/text/printed-text.ts';
import { type JobName, recipePrefix } from '../../../model/workloads/recipe-keys.ts';
import type { Action, CallNode } from './action.ts';
import { fromBase64, toBase64 } from './base64.ts';
import { countText } from './times.ts';

interface RangeResponse {
  readonly kvs: readonly { readonly key: string; readonly value: string; readonly modRevision: number }[];
  readonly more: boolean;
}

/** Without an ID, the action applies to all dead letters. */
export function deadLetterAction(change: DeadLetterChange, { namespace, name }: JobName, id?: string): Action {
  const which = id === undefined ? 'all dead letters' : `the dead letters with the ID ${id}`;
  const operands =
    id === undefined ? `--all ${shellOperands([namespace, name])}` : shellOperands([namespace, name, id]);
  return {
    name: `${change === 'retry' ? 'Retry' : 'Remove'}${id === undefined ? ' all' : ''}`,
    permission: 'operate',
    text:
      change === 'retry'
        ? `Moves ${which} to the back of the queue ${name}, where they get a new set of attempts.`
        : `Permanently removes ${which} from the queue ${name}.`,
    command: `funkctl queues ${change} ${operands}`,
    ...(change === 'remove' && { typed: name }),
    perform: async (call) => {
      const letters = new DeadLetters(storeOf(call), recipePrefix(namespace, 'queue', name));
      await letters.change(change, id === undefined ? undefined : [id]).catch((cause: unknown) => {
        if (letters.changed.length === 0) throw cause;
        // A write whose response was lost may also have taken effect.
        const done = `${countText(letters.changed.length)} ${change === 'retry' ? 'retried' : 'removed'}`;
        throw new Error(`${errorMessage(cause)} (at least ${done} before the error)`, { cause });
      });
      const { changed, missing, inUse } = letters;
      if (missing.length > 0) throw new Error('the dead letter has already been retried or removed');
      if (inUse.length === 0) return {};
      const reason = 'an unfinished item has the same ID: retry when that item has finished';
      if (changed.length === 0) throw new Error(reason);
      return { note: `${countText(inUse.length)} could not be retried, because ${reason}` };
    },
  };
}

function storeOf(call: CallNode): DeadLetterStore {
  return {
    range: async ({ key, rangeEnd, ...options }) => {
      const request = { key: toBase64(key), rangeEnd: toBase64(rangeEnd), ...options };
      const { kvs, more } = await call<RangeResponse>('funk.v1.Kv/Range', request);
      return { kvs: kvs.map((kv) => ({ ...kv, key: fromBase64(kv.key), value: fromBase64(kv.value) })), more };
    },
    write: async ({ compares, operations }) => {
      const request = {
        compares: compares.map(({ key, target, relation, operand }) => ({
          key: toBase64(key),
          target,
          relation,
          number: operand,
        })),
        success: operations.map((one) =>
          one.kind === 'put'
            ? { put: { key: toBase64(one.key), value: toBase64(one.value) } }
            : { delete: { key: toBase64(one.key) } },
        ),
      };
      return (await call<{ readonly succeeded: boolean }>('funk.v1.Kv/Txn', request)).succeeded;
    },
  };
}
