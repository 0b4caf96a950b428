/**
 * Changes or lists the keyrings of all members. It sends one internal query to all of them, including this node, and
 * aggregates their responses. The request completes when all current members have responded or the query times out
 * (serf-wire.md 17.2).
 */
import { decodeBase64 } from '../../base/base64.ts';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { GossipOutcome, GossipRequest, KeysOutcome } from '../../model/gossip/gossip-request.ts';
import { decodeQueryPayload, encodeQueryPayload } from '../../wire/serf/payloads.ts';
import type { OwnQuery, QueryKey, QueryListener } from './pending-queries.ts';
import { KEY_QUERIES } from './key-query-handler.ts';

type KeysRequest = Extract<GossipRequest, { kind: 'keys' }>;

/**
 * The maximum number of distinct keys across all responses, which limits the memory that forged keys can use. A keyring
 * holds at most 64 keys.
 */
const KEYS_COUNTED_MAX = 1_024;

export interface KeyRequestHost {
  /** The names of the current members, all of which should respond. */
  readonly members: readonly string[];
  openQuery(ownQuery: OwnQuery, listener: QueryListener): QueryKey | string;
  close(key: QueryKey): void;
  reply(outcome: GossipOutcome): void;
}

export function requestKeys(request: KeysRequest, host: KeyRequestHost): void {
  const ownQuery = toKeyQuery(request);
  if (typeof ownQuery === 'string') {
    host.reply({ kind: 'refused', reason: ownQuery });
    return;
  }
  const tally = new KeyTally(host.members);
  let open: QueryKey | undefined;
  const opened = host.openQuery(ownQuery, {
    onAck: () => {},
    onResponse: (from, payload) => {
      tally.add(from, payload);
      if (tally.isComplete && open !== undefined) host.close(open);
    },
    onEnd: () => host.reply(tally.outcome()),
  });
  if (typeof opened === 'string') {
    host.reply({ kind: 'refused', reason: opened });
    return;
  }
  open = opened;
  // If this node is the only member, it has already received its own response.
  if (tally.isComplete) host.close(open);
}

function toKeyQuery({ operation, key, relayFactor = 0 }: KeysRequest): OwnQuery | string {
  const isList = operation === 'list';
  if (isList && key !== undefined) return 'the list operation does not take a key: it lists all keys';
  if (!isList && (key === undefined || key === '')) return `the ${operation} operation requires a base64-encoded key`;
  const bytes = key === undefined ? EMPTY_BYTES : decodeBase64(key);
  // Each member validates the key's length itself.
  if (bytes === undefined) return 'the key is not base64';
  const payload = encodeQueryPayload({ kind: 'keyRequest', key: bytes });
  const name = KEY_QUERIES[operation];
  return {
    name,
    payload,
    filters: [],
    wantsAck: false,
    isSpread: true,
    expectsAll: true,
    relayFactor,
    timeoutMs: undefined,
  };
}

/** Aggregates the responses, like Serf's KeyResponse. */
class KeyTally {
  readonly #members: Set<string>;
  #responses = 0;
  #failures = 0;
  readonly #messages: Map<string, string> = new Map();
  readonly #keys: Map<string, number> = new Map();
  readonly #primaryKeys: Map<string, number> = new Map();

  constructor(members: readonly string[]) {
    this.#members = new Set(members);
  }

  get isComplete(): boolean {
    return this.#responses >= this.#members.size;
  }

  add(from: string, payload: Uint8Array): void {
    // A member that has just joined raises both counts, so that its response cannot hide a missing one.
    this.#members.add(from);
    this.#responses += 1;
    const response = decodeQueryPayload(payload);
    if (response.kind !== 'keyResponse') {
      this.#failures += 1;
      const reason = response.kind === 'undecodable' ? response.reason : `unexpected message type ${response.kind}`;
      this.#messages.set(from, `Failed to decode key query response: ${reason}`);
      return;
    }
    const { result, message, keys = [], primaryKey } = response;
    if (!result) this.#failures += 1;
    if (!result || message !== '') this.#messages.set(from, message);
    for (const key of new Set(keys)) count(this.#keys, key);
    if (primaryKey !== '') count(this.#primaryKeys, primaryKey);
  }

  outcome(): KeysOutcome {
    return {
      kind: 'keys',
      members: this.#members.size,
      responses: this.#responses,
      failures: this.#failures,
      messages: this.#messages,
      keys: this.#keys,
      primaryKeys: this.#primaryKeys,
    };
  }
}

function count(counts: Map<string, number>, key: string): void {
  if (counts.has(key) || counts.size < KEYS_COUNTED_MAX) counts.set(key, (counts.get(key) ?? 0) + 1);
}
