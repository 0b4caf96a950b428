/** The messages between an application and its node's thread. They are plain values that can be cloned. */
import type { WorkloadRequest, WorkloadResponse } from '../../api/manage-workload.ts';
import type { Endpoint } from '../../model/endpoint.ts';
import type { HostInterface } from '../../config/host-interface.ts';
import type { ReloadReport } from '../../model/node/reload-report.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { CertificateOwner, PresentedCertificate, TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { NodeId, ShardId } from '../../model/ids.ts';
import type { Batch, StoreOutput, ToStore } from './store-batches.ts';
import type { NodeEvent } from '../../model/node/node-event.ts';
import type { NodeStats } from '../../model/node/node-stats.ts';
import type { RoutingReport } from '../../model/workloads/routing-report.ts';
import type { WorkloadReport } from '../../model/workloads/workload-report.ts';
import type { ShardLoad } from '../../model/shards/shard-load.ts';
import type { ShardState } from '../../model/shards/shard-map.ts';
import type { LogLevel } from '../../model/ports/logger.ts';
import type { Discovered } from '../../api/node-handle.ts';
import type { RequestName } from '../../api/node-requests.ts';
import type { HookEnd } from '../../model/ports/shard-hooks.ts';
import type { AcquireColumns, ReleaseColumns } from './hook-call-columns.ts';
import type { ThreadFailure } from './thread-failures.ts';
import type { ViewDelta } from './thread-view.ts';

/** The memory that both threads share. */
export interface ThreadMemory {
  /** See `shared-ownership.ts`. */
  readonly ownership: SharedArrayBuffer;
  /** The 32-bit counters that `sync-calls.ts`, `thread-event-queue.ts` and `thread-identity.ts` use. */
  readonly words: SharedArrayBuffer;
}

/** The indexes of the counters in `words`. */
export const WORD_RESPONSES = 0;
export const WORD_TAKEN = 1;
export const WORD_WAITS = 2;
export const WORD_IDENTITY = 3;
/** Set to 1 when the node has handled `exit`. */
export const WORD_EXITED = 4;
/** Counts the changes of the leader and of the shard map. */
export const WORD_PLACEMENT = 5;
const WORDS = 6;

export type IdentityState = Pick<TlsIdentity, 'material' | 'plain' | 'version'>;

export function threadWords(): SharedArrayBuffer {
  return new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * WORDS);
}

export type ToThread =
  /** A call to `NodeHandle.ask`. Its outcome is reported with `response` or `failed`. */
  | { readonly kind: 'request'; readonly id: number; readonly name: RequestName; readonly input: unknown }
  /** A call to `NodeRunner.reload`. The response is the same as for `request`. */
  | { readonly kind: 'reload'; readonly id: number; readonly config: NodeConfig; readonly problems: readonly string[] }
  /** The caller has aborted the request. */
  | { readonly kind: 'abort'; readonly id: number }
  | { readonly kind: 'released'; readonly version: number; readonly states: readonly ShardState[] }
  | { readonly kind: 'discovered'; readonly found: Discovered }
  | { readonly kind: 'routed'; readonly report: RoutingReport }
  | { readonly kind: 'workload'; readonly report: WorkloadReport }
  | { readonly kind: 'load'; readonly loads: readonly ShardLoad[] }
  /** An application hook has finished. `failure` is the error that it threw, if any. */
  | {
      readonly kind: 'hookEnded';
      readonly id: number;
      readonly failure: string | undefined;
      /** For a release, the states to hand over to the next owners. */
      readonly states: readonly ShardState[];
      /** The report for a reload that an operator requested. */
      readonly report?: ReloadReport;
      /** The response to an operator's request about entities or tasks. */
      readonly workload?: WorkloadResponse;
    }
  /** See `ReleaseCall.releaseExcept`. */
  | { readonly kind: 'releaseExcept'; readonly id: number; readonly held: readonly ShardId[] }
  | ({ readonly kind: 'store' } & Batch<ToStore>)
  | { readonly kind: 'heartbeat' }
  /** The application has caught up, so the queued messages can be sent. */
  | { readonly kind: 'more' }
  /** The process is exiting, and its thread is blocked on `WORD_EXITED`. */
  | { readonly kind: 'exit'; readonly connections: readonly string[] }
  | { readonly kind: 'stop' };

/** The messages from the node's thread, which arrive in the order that the node produced them. */
export type FromThread =
  /** See `Ownerships.onAcquired`. */
  | { readonly kind: 'acquired' }
  /** The core has been created. This message precedes all events. */
  | {
      readonly kind: 'running';
      readonly view: ViewDelta;
      readonly stats: NodeStats;
      readonly dataDir: string | undefined;
      /** The TLS identity, if the node is secured. */
      readonly identity?: IdentityState | undefined;
      /** The current monotonic time in the node's thread. */
      readonly nowMs: number;
    }
  | { readonly kind: 'started' }
  | { readonly kind: 'identityChanged' }
  | { readonly kind: 'moved'; readonly to: HostInterface }
  | { readonly kind: 'startFailed'; readonly failure: ThreadFailure }
  /** `seq` is the event's sequence number. */
  | { readonly kind: 'event'; readonly seq: number; readonly event: NodeEvent }
  /** Requests a hook call. A later `hookOver` message aborts the call's signal. */
  | { readonly kind: 'release'; readonly id: number; readonly call: ReleaseColumns }
  | { readonly kind: 'acquire'; readonly id: number; readonly call: AcquireColumns }
  /** An operator has requested a reload. The response is `hookEnded`. */
  | { readonly kind: 'reloadRequested'; readonly id: number }
  /** An operator has sent a request about entities or tasks. The response is `hookEnded`. */
  | { readonly kind: 'workloadRequest'; readonly id: number; readonly request: WorkloadRequest }
  | ({ readonly kind: 'store' } & StoreOutput)
  | { readonly kind: 'hookOver'; readonly id: number; readonly reason: HookEnd }
  | {
      readonly kind: 'log';
      /** The names of the nested loggers, outermost first. */
      readonly components: readonly string[];
      readonly level: LogLevel;
      readonly event: string;
      readonly fields: Readonly<Record<string, unknown>>;
    }
  | { readonly kind: 'response'; readonly id: number; readonly value: unknown }
  | { readonly kind: 'failed'; readonly id: number; readonly failure: ThreadFailure }
  /**
   * The final message, sent when everything has been closed. It carries the last view and statistics, if the core was
   * ever created.
   */
  | { readonly kind: 'ended'; readonly last: ViewAndStats | undefined };

export interface ViewAndStats {
  readonly view: ViewDelta;
  readonly stats: NodeStats;
}

/** The synchronous requests, which block the application's thread until the response arrives. */
export type SyncRequest =
  /** `basis` is the version number of the view that the application already has, or 0 if it has none. */
  | { readonly kind: 'view'; readonly basis: number }
  | { readonly kind: 'stats' }
  | { readonly kind: 'clock' }
  | { readonly kind: 'exitWitnesses' }
  | { readonly kind: 'identity' }
  | { readonly kind: 'identify'; readonly certificate: PresentedCertificate }
  | { readonly kind: 'confirmShardMap'; readonly node: NodeId; readonly version: number };

export type SyncResponse =
  /** `seq` is the sequence number of the latest event that the view reflects. */
  | { readonly kind: 'view'; readonly seq: number; readonly view: ViewDelta }
  | { readonly kind: 'stats'; readonly stats: NodeStats }
  | { readonly kind: 'clock'; readonly nowMs: number }
  | { readonly kind: 'exitWitnesses'; readonly endpoints: readonly Endpoint[] }
  | { readonly kind: 'identity'; readonly state: IdentityState | undefined }
  | { readonly kind: 'identify'; readonly owner: CertificateOwner }
  | { readonly kind: 'confirmShardMap'; readonly success: boolean; readonly currentIndex: number };
