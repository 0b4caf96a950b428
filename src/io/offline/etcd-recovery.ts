/**
 * Forces a new cluster from the log stored in a standalone etcd, after that etcd was restored from older data. See
 * recovery.md, R-9.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { checkCall, listOf, optional, text, wholeNumber } from '../../base/arguments.ts';
import { concatBytes, utf8 } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { DecodeError, FunkError } from '../../base/errors.ts';
import { forcedState, mintClusterId } from '../../core/cluster/cluster.ts';
import {
  decodeEntry,
  decodeImageHeader,
  encodeImageHeader,
  encodeIndex,
  IMAGE_PIECE_BYTES,
  KeyLayout,
} from '../../core/etcd-backend/etcd-backend.ts';
import type {
  EtcdResponse,
  EtcdGuard,
  EtcdKeyValue,
  EtcdPut,
  EtcdRequest,
  KeyRange,
} from '../../core/etcd-backend/messages.ts';
import { type ClusterId, type LogIndex, NO_INDEX } from '../../model/ids.ts';
import { EMPTY_CONFIGURATION, EMPTY_RECOVERED_LOG, type RecoveredLog } from '../../model/cluster/log.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { optionFields } from '../option-fields.ts';
import { SystemRandom } from '../system-random.ts';
import type { EtcdLink, EtcdLinkOptions } from '../etcd-client/etcd-link.ts';
import { checkFloor, chooseFloor, VALID_DATE } from './floor-time.ts';

/** Pages are small because an entry can be up to 1 MiB. */
const KEYS_PER_PAGE = 16;
const POLL_MS = 250;
/** If any nodes are running, one of them acquires a vacant leadership key well within this time. */
const VACANT_MS = 2_000;
/**
 * The time to wait in addition to the lease TTL. A restored etcd keeps the old leader's leadership key for the TTL plus
 * the duration of etcd's own election.
 */
const LEASE_MARGIN_MS = 10_000;

/**
 * A logger that discards the link's messages about which member it is using. Failed requests are still reported as
 * errors.
 */
const QUIET: Logger = { log: () => undefined, child: () => QUIET };

/**
 * Forcing a new cluster in etcd failed. The cluster in etcd is unchanged, unless the message states that the outcome is
 * unknown.
 */
export class EtcdRecoveryError extends FunkError {
  readonly code = 'FUNK_ETCD_RECOVERY';
  readonly exitCode = 78;
}

export interface EtcdRecoveryOptions extends EtcdLinkOptions {
  /** The prefix of the cluster's keys in etcd, as in the node option `etcdPrefix`. */
  readonly prefix: string;
  /** The TTL of the leader's lease in etcd, in seconds. */
  readonly ttlSeconds: number;
  /**
   * The time used to compute the first fencing tokens. Set it if the system clock is wrong. Default: the current time.
   */
  readonly tokenFloor?: Date | undefined;
}

export interface EtcdRecoveryResult {
  readonly clusterId: ClusterId;
  readonly firstIndex: LogIndex;
}

/**
 * Forces a new cluster from the log stored in etcd. Resolves with undefined if there is no cluster under the prefix.
 * Rejects with `EtcdRecoveryError` if the cluster still has a leader, or if etcd fails.
 */
export async function forceNewClusterInEtcd(options: EtcdRecoveryOptions): Promise<EtcdRecoveryResult | undefined> {
  const checks = {
    endpoints: listOf(text),
    prefix: text,
    ttlSeconds: wholeNumber(1),
    tokenFloor: optional(VALID_DATE),
  };
  checkCall({ options: optionFields(checks, ['caFile', 'certFile', 'keyFile', 'onReloadFailed']) }, options);
  if (options.endpoints.length === 0) throw new EtcdRecoveryError('force-new-cluster: no etcd endpoint was given');
  const layout = new KeyLayout(options.prefix);
  using etcd = await EtcdCalls.open(options);
  if ((await etcd.read(only(layout.end))).length === 0) return undefined;
  await untilLeaderless(etcd, layout, options.ttlSeconds * 1_000 + LEASE_MARGIN_MS);
  const kvs = await etcd.read(layout.replicated);
  const end = kvs.find(({ key }) => key === layout.end)?.value;
  if (end === undefined) return undefined;
  const nowMs = Date.now();
  const floor = chooseFloor({ nowMs, stated: options.tokenFloor, takenAtMs: nowMs });
  const clusterId = mintClusterId(new SystemRandom());
  const forced = forcedState(await readLog(etcd, layout, { kvs, clusterId }), undefined, floor.timeMs);
  checkFloor(floor, forced, NO_INDEX);
  const { image, base, last } = forced;
  const unchanged: EtcdGuard[] = [
    { key: layout.leader, createRevision: 0 },
    { key: layout.end, value: end },
  ];
  const pieces = Math.ceil(image.length / IMAGE_PIECE_BYTES);
  for (let piece = 0; piece < pieces; piece++) {
    const value = image.subarray(piece * IMAGE_PIECE_BYTES, (piece + 1) * IMAGE_PIECE_BYTES);
    await etcd.write(unchanged, [{ key: layout.piece(base.index, piece), value }], []);
  }
  // With etcd, terms are etcd revisions, so the term is preserved.
  const header = encodeImageHeader({ lastLog: { index: base.index, term: last.term }, pieces, crc: crc32c(image) });
  const puts = [
    { key: layout.cluster, value: utf8(clusterId) },
    { key: layout.image(base.index), value: header },
    { key: layout.end, value: encodeIndex(base.index) },
  ];
  await etcd.write(unchanged, puts, [layout.entriesBelow(base.index), ...layout.imagesBelow(base.index)]);
  return { clusterId, firstIndex: base.index };
}

async function untilLeaderless(etcd: EtcdCalls, layout: KeyLayout, limitMs: number): Promise<void> {
  const startedAt = performance.now();
  for (let ledAt = startedAt; performance.now() - ledAt < VACANT_MS; await sleep(POLL_MS)) {
    const [leader] = await etcd.read(only(layout.leader));
    if (leader === undefined) continue;
    ledAt = performance.now();
    if (ledAt - startedAt > limitMs)
      throw new EtcdRecoveryError(
        'force-new-cluster: the cluster in etcd still has a leader, so nothing ' +
          'was changed. Omit the option, or stop all nodes first',
      );
  }
}

async function readLog(
  etcd: EtcdCalls,
  layout: KeyLayout,
  { kvs, clusterId }: { readonly kvs: readonly EtcdKeyValue[]; readonly clusterId: ClusterId },
): Promise<RecoveredLog> {
  try {
    const image = kvs.findLast(({ key }) => layout.imageIndexOf(key) !== undefined);
    const header = image && decodeImageHeader(image.value);
    const first = (header?.lastLog.index ?? NO_INDEX) + 1;
    const stored = kvs.filter(({ key }) => (layout.indexOf(key) ?? NO_INDEX) >= first);
    const entries = stored.map(({ value }) => decodeEntry(value));
    const gap = entries.findIndex(({ index }, at) => index !== first + at);
    if (gap !== -1) throw new DecodeError(`entry ${first + gap} is missing`);
    if (header === undefined) return { ...EMPTY_RECOVERED_LOG, entries };
    const { lastLog, crc } = header;
    const bytes = concatBytes((await etcd.read(layout.piecesOf(lastLog.index))).map(({ value }) => value));
    if (crc32c(bytes) !== crc) throw new DecodeError(`the state image at index ${lastLog.index} is damaged`);
    const meta = { clusterId, lastLog, configuration: EMPTY_CONFIGURATION, configurationIndex: NO_INDEX };
    return { ...EMPTY_RECOVERED_LOG, snapshot: { meta, bytes }, entries };
  } catch (cause) {
    if (!(cause instanceof DecodeError)) throw cause;
    throw new EtcdRecoveryError(`force-new-cluster: cannot read the log in etcd: ${cause.message}`, { cause });
  }
}

function only(key: string): KeyRange {
  return { from: key, to: `${key}\0` };
}

/** Sends requests to etcd one at a time. */
class EtcdCalls implements Disposable {
  readonly #link: EtcdLink;
  readonly #waiting: ((response: EtcdResponse) => void)[];

  static async open(options: EtcdLinkOptions): Promise<EtcdCalls> {
    // The module is loaded lazily because the other offline tools do not need gRPC.
    const { EtcdLink } = await import('../etcd-client/etcd-link.ts');
    const waiting: ((response: EtcdResponse) => void)[] = [];
    const link = await EtcdLink.open(
      options,
      (input) => {
        if (input.kind === 'etcdResponse') waiting.shift()?.(input.response);
      },
      QUIET,
    );
    return new EtcdCalls(link, waiting);
  }

  private constructor(link: EtcdLink, waiting: ((response: EtcdResponse) => void)[]) {
    this.#link = link;
    this.#waiting = waiting;
  }

  /** Reads all keys in the range at a single revision. */
  async read({ from, to }: KeyRange): Promise<EtcdKeyValue[]> {
    const kvs: EtcdKeyValue[] = [];
    let at: { readonly revision?: number } = {};
    for (;;) {
      const last = kvs.at(-1);
      const range = { from: last === undefined ? from : `${last.key}\0`, to };
      const response = await this.#call({ kind: 'range', range, limit: KEYS_PER_PAGE, isPage: true, ...at });
      if (response.kind !== 'range') throw failure('read from', response, 'Nothing was changed');
      kvs.push(...response.kvs);
      if (!response.more) return kvs;
      at = { revision: at.revision ?? response.revision };
    }
  }

  async write(guards: readonly EtcdGuard[], puts: readonly EtcdPut[], deletes: readonly KeyRange[]): Promise<void> {
    const response = await this.#call({ kind: 'txn', guards, puts, deletes });
    const advice = 'etcd may now hold either the old cluster or the new one: start the node with this option again';
    if (response.kind !== 'txn') throw failure('write to', response, advice);
    if (!response.succeeded)
      throw new EtcdRecoveryError(
        'force-new-cluster: the cluster in etcd was modified concurrently. ' +
          'Stop all nodes, and pass the option to only one of them',
      );
  }

  #call(request: EtcdRequest): Promise<EtcdResponse> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#link.perform({ kind: 'requestEtcd', id: 0, request });
    });
  }

  [Symbol.dispose](): void {
    this.#link[Symbol.dispose]();
  }
}

function failure(what: string, response: EtcdResponse, advice: string): EtcdRecoveryError {
  const reason = response.kind === 'failed' ? response.reason : `unexpected response "${response.kind}"`;
  return new EtcdRecoveryError(`force-new-cluster: cannot ${what} etcd: ${reason}. ${advice}`);
}
