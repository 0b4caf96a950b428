/** The transactions that retry and remove a queue's dead letter, for the recipe and for `funkctl queues`. */
import { EMPTY_BYTES, utf8 } from '../../base/bytes.ts';
import type { KvCompare, KvOperation, Revision } from '../kv/kv.ts';
import { type DeadLetterIdentity, identifyDeadLetter, initialAttemptLog } from './recipe-keys.ts';

/** A dead letter, and where it was stored when it was read. */
export interface DeadLetterLocation extends DeadLetterIdentity {
  /** Its key in `failed/` and `errors/`. */
  readonly name: string;
  readonly modRevision: Revision;
}

export interface DeadLetterWrite {
  readonly compares: readonly KvCompare[];
  readonly operations: readonly Extract<KvOperation, { kind: 'put' | 'delete' }>[];
}

export function locateDeadLetter(name: string, modRevision: Revision): DeadLetterLocation {
  return { ...identifyDeadLetter(name, modRevision), name, modRevision };
}

/** `prefix` is the queue's. The write fails if the dead letter is no longer where it was read. */
export function removingDeadLetter(prefix: string, { name, modRevision }: DeadLetterLocation): DeadLetterWrite {
  return {
    compares: [modifiedAt(`${prefix}failed/${name}`, modRevision)],
    operations: ['failed', 'errors'].map((directory) => ({
      kind: 'delete',
      key: utf8(`${prefix}${directory}/${name}`),
      rangeEnd: EMPTY_BYTES,
      prevKv: false,
    })),
  };
}

/** Moves a dead letter to the back of its queue. The write also fails if an unfinished item has its ID. */
export function retryingDeadLetter(prefix: string, letter: DeadLetterLocation, value: Uint8Array): DeadLetterWrite {
  const keyIn = (directory: string): string => `${prefix}${directory}/${letter.id}`;
  const putting = (directory: string, bytes: Uint8Array) =>
    ({ kind: 'put', key: utf8(keyIn(directory)), value: bytes, prevKv: false }) as const;
  const { compares, operations } = removingDeadLetter(prefix, letter);
  const log = initialAttemptLog(value);
  return {
    compares: [...compares, modifiedAt(keyIn('items'), 0), modifiedAt(keyIn('delayed'), 0)],
    operations: [...operations, putting('items', value), ...(log ? [putting('attempts', log)] : [])],
  };
}

function modifiedAt(key: string, operand: Revision): KvCompare {
  return { key: utf8(key), target: 'modRevision', relation: 'equal', operand };
}
