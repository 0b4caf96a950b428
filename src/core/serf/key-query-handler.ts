/**
 * Responds to Serf's internal keyring queries: `_serf_install-key`, `_serf_use-key`, `_serf_remove-key` and
 * `_serf_list-keys` (serf-wire.md 17.2). A change takes effect immediately. If there is a keyring file, the response is
 * sent only after the file has been written, so a change that was reported as successful survives a restart.
 */
import { assert } from '../../base/assert.ts';
import { encodeBase64 } from '../../base/base64.ts';
import type { KeyOperation } from '../../model/gossip-request.ts';
import type { Keyring } from '../swim/swim.ts';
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

export class KeyQueryHandler {
  readonly #options: KeyQueryHandlerOptions;
  readonly #pending: Map<number, KeyQueryResponder> = new Map();
  #lastSave = 0;

  constructor(options: KeyQueryHandlerOptions) {
    this.#options = options;
  }

  /** Returns false if the query is not a key query. */
  onQuery(query: Query, response: KeyQueryResponder): boolean {
    const operation = OPERATIONS.get(query.name);
    if (operation === undefined) return false;
    if (operation === 'list') response(this.#list(query));
    else this.#change(operation, query.payload, response);
    return true;
  }

  /**
   * Called when writing the keyring file has succeeded or failed. As in Serf, the change stays in effect either way.
   */
  onSaved(save: number, error: string | undefined): void {
    const reply = this.#pending.get(save);
    if (reply === undefined) return;
    this.#pending.delete(save);
    if (error !== undefined) this.#options.notify({ kind: 'keyringNotSaved', reason: error });
    reply(response(error === undefined, error === undefined ? '' : `Failed to write keyring file: ${error}`));
  }

  check(): void {
    assert(
      this.#pending.size <= SAVES_MAX,
      'the number of keyring changes waiting for the disk must not exceed its limit',
    );
  }

  #change(operation: Change, payload: Uint8Array | undefined, reply: KeyQueryResponder): void {
    const { config, notify, save } = this.#options;
    const problem = this.#apply(operation, payload);
    if (problem !== undefined) {
      reply(response(false, problem));
      return;
    }
    const keyring = this.#options.keyring();
    notify({ kind: 'keysChanged', operation, keys: keyring.keys.length });
    if (!config.hasKeyringFile) {
      reply(response(true, ''));
      return;
    }
    this.#lastSave += 1;
    this.#pending.set(this.#lastSave, reply);
    save(this.#lastSave, keyring.keys.map(encodeBase64));
  }

  /** Applies a change. Returns undefined on success, or memberlist's error message if nothing was changed. */
  #apply(operation: Change, payload: Uint8Array | undefined): string | undefined {
    const keyring = this.#options.keyring();
    if (keyring.isEmpty) return 'No keyring to modify (encryption not enabled)';
    if (this.#pending.size >= SAVES_MAX) return 'too many keyring changes are in progress';
    const request = payload === undefined ? undefined : decodeQueryPayload(payload);
    // Serf does not respond at all in this case.
    if (request?.kind !== 'keyRequest') return 'the key request could not be decoded';
    switch (operation) {
      case 'install':
        return keyring.install(request.key);
      case 'use':
        return keyring.use(request.key);
      case 'remove':
        return keyring.remove(request.key);
    }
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
