/**
 * Responds to Serf's internal keyring queries: `_serf_install-key`, `_serf_use-key`, `_serf_remove-key` and
 * `_serf_list-keys` (serf-wire.md 17.2). If there is a keyring file, a change takes effect only after the file has
 * been written. Otherwise a node could use a key that it loses at its next restart.
 */
import { assert } from '../../base/assert.ts';
import { encodeBase64 } from '../../base/base64.ts';
import type { KeyOperation } from '../../model/gossip/gossip-request.ts';
import { Keyring } from '../swim/swim.ts';
import { encodeSerfMessage, type Query } from '../../wire/serf/messages.ts';
import { decodeQueryPayload, encodeQueryPayload, type KeyResponse } from '../../wire/serf/payloads.ts';
import type { SerfConfig } from './config.ts';
import type { SerfEvent } from './messages.ts';

/** The names of Serf's internal key queries. */
export const KEY_QUERIES: Readonly<Record<KeyOperation, string>> = {
  install: '_serf_install-key',
  use: '_serf_use-key',
  remove: '_serf_remove-key',
  list: '_serf_list-keys',
};
const OPERATIONS: ReadonlyMap<string, KeyOperation> = new Map(
  (Object.keys(KEY_QUERIES) as KeyOperation[]).map((operation) => [KEY_QUERIES[operation], operation]),
);

/** The maximum number of changes that are waiting to be written to disk. Further changes are rejected. */
const SAVES_MAX = 64;
/** The number of removal requests that are remembered. */
const REMOVALS_MAX = 64;
/**
 * The minimum encoded length of a key (Serf's minEncodedKeyLength). It gives an upper bound on the number of keys that
 * fit in one response.
 */
const ENCODED_KEY_BYTES_MIN = 25;

type Change = Exclude<KeyOperation, 'list'>;

export interface KeyQueryHandlerOptions {
  readonly config: SerfConfig;
  readonly keyring: () => Keyring;
  /**
   * Writes the keys to disk in base64, with the primary key first. `onSaved` must then be called with the same number.
   */
  readonly save: (save: number, keys: readonly string[]) => void;
  readonly notify: (event: SerfEvent) => void;
}

/** Responds to one query. It may be called in a later turn. */
export type KeyQueryResponder = (payload: Uint8Array) => void;

interface PendingChange {
  readonly operation: Change;
  readonly key: Uint8Array;
  readonly reply: KeyQueryResponder;
}

export class KeyQueryHandler {
  readonly #options: KeyQueryHandlerOptions;
  /** The changes in their order of arrival. The first one is being written. */
  readonly #pending: PendingChange[] = [];
  /** Gossip can reorder requests, and a delayed install must not restore one of these keys (in base64). */
  readonly #removals: { readonly key: string; readonly lamportTime: number }[] = [];
  #lastSave = 0;

  constructor(options: KeyQueryHandlerOptions) {
    this.#options = options;
  }

  /** Returns false if the query is not a key query. */
  onQuery(query: Query, response: KeyQueryResponder): boolean {
    const operation = OPERATIONS.get(query.name);
    if (operation === undefined) return false;
    if (operation === 'list') response(this.#list(query));
    else this.#change(operation, query, response);
    return true;
  }

  /** Called when writing the keyring file has succeeded or failed. */
  onSaved(save: number, error: string | undefined): void {
    const change = save === this.#lastSave ? this.#pending.shift() : undefined;
    if (change === undefined) return;
    if (error === undefined) this.#apply(change);
    else {
      this.#options.notify({ kind: 'keyringNotSaved', reason: error });
      change.reply(response(false, `Failed to write keyring file: ${error}`));
    }
    this.#saveNext();
  }

  check(): void {
    assert(
      this.#pending.length <= SAVES_MAX,
      'the number of keyring changes waiting for the disk must not exceed its limit',
    );
  }

  #change(operation: Change, { payload, lamportTime }: Query, reply: KeyQueryResponder): void {
    const { config, keyring } = this.#options;
    if (keyring().isEmpty) return reply(response(false, 'No keyring to modify (encryption not enabled)'));
    if (this.#pending.length >= SAVES_MAX) return reply(response(false, 'too many keyring changes are in progress'));
    const request = payload === undefined ? undefined : decodeQueryPayload(payload);
    // Serf does not respond at all in this case.
    if (request?.kind !== 'keyRequest') return reply(response(false, 'the key request could not be decoded'));
    const key = encodeBase64(request.key);
    if (operation === 'install' && this.#removals.some((one) => one.key === key && one.lamportTime >= lamportTime))
      return reply(
        response(false, 'this request overlaps a removal of the same key: repeat it if the key is still needed'),
      );
    if (operation === 'remove') this.#removals.push({ key, lamportTime });
    if (this.#removals.length > REMOVALS_MAX) this.#removals.shift();
    const change = { operation, key: request.key, reply };
    if (!config.hasKeyringFile) this.#apply(change);
    else if (this.#pending.push(change) === 1) this.#saveNext();
  }

  /** Starts writing the result of the next valid change, and rejects the invalid ones before it. */
  #saveNext(): void {
    for (let change = this.#pending[0]; change !== undefined; change = this.#pending[0]) {
      const changed = new Keyring(this.#options.keyring().keys);
      const problem = changed[change.operation](change.key);
      if (problem === undefined) {
        this.#lastSave += 1;
        return this.#options.save(this.#lastSave, changed.keys.map(encodeBase64));
      }
      this.#pending.shift();
      change.reply(response(false, problem));
    }
  }

  #apply({ operation, key, reply }: PendingChange): void {
    const keyring = this.#options.keyring();
    const problem = keyring[operation](key);
    if (problem === undefined) this.#options.notify({ kind: 'keysChanged', operation, keys: keyring.keys.length });
    reply(response(problem === undefined, problem ?? ''));
  }

  /**
   * Returns all keys if they fit in one response. Otherwise returns as many as fit, with a message that the list was
   * truncated.
   */
  #list(query: Query): Uint8Array {
    const keyring = this.#options.keyring();
    if (keyring.isEmpty) return response(false, 'Keyring is empty (encryption not enabled)');
    const keys = keyring.keys.map(encodeBase64);
    const primaryKey = keys[0] ?? '';
    const whole = encodeQueryPayload({ kind: 'keyResponse', result: true, message: '', keys, primaryKey });
    if (this.#fits(query, whole)) return whole;
    const { queryResponseBytesMax } = this.#options.config;
    const most = Math.min(keys.length, Math.floor(queryResponseBytesMax / ENCODED_KEY_BYTES_MIN));
    for (let count = most; count > 0; count--) {
      const message = `truncated key list response, showing first ${count} of ${keys.length} keys`;
      const part = { kind: 'keyResponse', result: true, message, keys: keys.slice(0, count), primaryKey } as const;
      const payload = encodeQueryPayload(part);
      if (this.#fits(query, payload)) return payload;
    }
    return response(false, 'Failed to truncate response so that it fits into message');
  }

  #fits({ lamportTime, id }: Query, payload: Uint8Array): boolean {
    const { swim, queryResponseBytesMax } = this.#options.config;
    const response = { kind: 'queryResponse', lamportTime, id, from: swim.name, flags: 0, payload } as const;
    return encodeSerfMessage(response).length <= queryResponseBytesMax;
  }
}

function response(result: boolean, message: string): Uint8Array {
  const reply: KeyResponse = { kind: 'keyResponse', result, message, keys: undefined, primaryKey: '' };
  return encodeQueryPayload(reply);
}
