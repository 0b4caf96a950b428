/** Yields the changes to a set of keys one at a time, each with a position from which a later observer can resume. */
import { toKvEntry } from '../api/kv/kv-entries.ts';
import { type Check, either, isText, kind, optional, signal, wholeNumber } from '../base/arguments.ts';
import { optionFields } from '../io/option-fields.ts';
import type { KvEvent, Revision } from '../model/kv/kv.ts';
import type { Context } from './context.ts';
import { type Area, followBatches, type FollowOptions, type KeyChange, type Start } from './follow.ts';
import { decodeText } from './store/store.ts';

export interface ObserveOptions extends FollowOptions {
  /**
   * Where to start, instead of with a `list`: after the change that has this `position`, or with the first change at or
   * after this revision. If the store no longer has that history, the observer yields `compacted` and then a `list`. A
   * position is safer, because a restored etcd reuses revisions.
   */
  readonly from?: string | Revision | undefined;
}

export type ObservedChange = KeyChange & {
  /** An opaque string. Save it after handling the change, and pass it as `from` to resume with the same prefix. */
  readonly position: string;
};

/**
 * A position consists of a revision and the digest of the keys at that revision. In the middle of a transaction, it also
 * has the number of that revision's changes that have been reported.
 */
const POSITION = /^(\d{1,16})-([\da-f]{16})(?:-(\d{1,9}))?$/;

/** The position of `compacted`. A consumer that stops before the `list` must get `compacted` again. */
const LOST_POSITION: string = formatPosition(0, '0'.repeat(16));

const FROM = "a change's position or a revision";
const isPosition = (value: unknown): boolean => Number.isSafeInteger(Number(POSITION.exec(String(value))?.[1]));

export const OBSERVE_OPTIONS: Check = optional(
  optionFields({
    signal: optional(signal),
    from: optional(
      either(
        FROM,
        [isText, kind(`${FROM} as a number`, isPosition)],
        [(value) => typeof value === 'number', wholeNumber(1)],
      ),
    ),
  }),
);

export async function* observe(
  context: Context,
  area: Area,
  options: ObserveOptions = {},
): AsyncGenerator<ObservedChange, void, undefined> {
  let start = options.from === undefined ? undefined : parseStart(options.from);
  for await (const batch of followBatches(context, area, options, start)) {
    if (batch.kind === 'compacted') {
      start = undefined;
      yield { ...batch, position: LOST_POSITION };
    } else if (batch.kind === 'list') {
      const { digest, ...list } = batch;
      yield { ...list, position: formatPosition(list.revision, digest) };
    } else {
      let reported = 0;
      for (const [at, event] of batch.events.entries()) {
        const revision = event.kv.modRevision;
        reported = batch.events[at - 1]?.kv.modRevision === revision ? reported + 1 : 1;
        if (revision === start?.revision && reported <= (start.reported ?? 0)) continue;
        const isLast = batch.events[at + 1]?.kv.modRevision !== revision;
        const digest = batch.digests.get(revision) as string;
        yield toChange(event, formatPosition(revision, digest, isLast ? undefined : reported));
      }
    }
  }
}

function toChange({ kind, kv }: KvEvent, position: string): ObservedChange {
  const revision = kv.modRevision;
  return kind === 'put'
    ? { kind, entry: toKvEntry(kv), revision, position }
    : { kind, keyText: decodeText(kv.key), revision, position };
}

function formatPosition(revision: Revision, digest: string, reported?: number): string {
  return reported === undefined ? `${revision}-${digest}` : `${revision}-${digest}-${reported}`;
}

function parseStart(from: string | Revision): Start {
  // Revision 1 is the empty store, so the first change has revision 2.
  if (typeof from === 'number') return { revision: Math.max(1, from - 1) };
  const [, revision, digest = '', reported] = POSITION.exec(from) ?? [];
  return { revision: Number(revision), digest, ...(reported !== undefined && { reported: Number(reported) }) };
}
