/** The messages between an application and the thread of its node. Plain values, which can be cloned. */
import type { ReloadReport } from '../../model/reload-report.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { TlsMaterial } from '../../io/tls/tls-identity.ts';
import type { NodeId } from '../../model/ids.ts';
import type { NodeEvent } from '../../model/node-event.ts';
import type { NodeStats } from '../../model/node-stats.ts';
import type { RoutingReport } from '../../model/routing-report.ts';
import type { ShardState } from '../../model/shard-map.ts';
import type { LogLevel } from '../../model/ports/logger.ts';
import type { Discovered } from '../../api/node-handle.ts';
import type { RequestName } from '../../api/node-requests.ts';
import type { AcquireCall, HookEnd, ReleaseCall } from '../../model/ports/shard-hooks.ts';
import type { ThreadFailure } from './thread-failures.ts';
import type { ViewAnswer } from './thread-view.ts';

/** Memory that both threads see. */
export interface ThreadMemory {
  /** See `shared-ownership.ts`. */
  readonly ownership: SharedArrayBuffer;
  /** Counters (32-bit words) of `sync-calls.ts` and `thread-event-queue.ts`. */
  readonly words: SharedArrayBuffer;
}

/** Places in `words`. */
export const WORD_ANSWERS = 0;
export const WORD_TAKEN = 1;
export const WORD_WAITS = 2;
const WORDS = 4;

export function threadWords(): SharedArrayBuffer {
  return new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * WORDS);
}

export type ToThread =
  /** `NodeHandle.ask`; answered by `answer` or `failed`. */
  | { readonly kind: 'request'; readonly id: number; readonly name: RequestName; readonly input: unknown }
  /** `NodeRunner.reload`; answered as a request is. */
  | { readonly kind: 'reload'; readonly id: number; readonly config: NodeConfig; readonly problems: readonly string[] }
  /** The caller has aborted the request. */
  | { readonly kind: 'abort'; readonly id: number }
  | { readonly kind: 'released'; readonly version: number; readonly states: readonly ShardState[] }
  | { readonly kind: 'discovered'; readonly found: Discovered }
  | { readonly kind: 'routed'; readonly report: RoutingReport }
  /** A hook of the application has ended; `failure`: what it threw. */
  | {
      readonly kind: 'hookEnded';
      readonly id: number;
      readonly failure: string | undefined;
      /** Of a release: state for the next owners. */
      readonly states: readonly ShardState[];
      /** Of a reload that an operator has asked for. */
      readonly report?: ReloadReport;
    }
  | { readonly kind: 'heartbeat' }
  /** The application has caught up: send what waits in the queue. */
  | { readonly kind: 'more' }
  | { readonly kind: 'stop' };

/** In the order of the events in the node. */
export type FromThread =
  /** The core exists. Comes before any event. */
  | {
      readonly kind: 'running';
      readonly view: ViewAnswer;
      readonly stats: NodeStats;
      readonly dataDir: string | undefined;
      /** The monotonic clock of the node's thread. */
      readonly nowMs: number;
    }
  | { readonly kind: 'started' }
  | { readonly kind: 'startFailed'; readonly failure: ThreadFailure }
  /** `seq` counts the events. */
  | { readonly kind: 'event'; readonly seq: number; readonly event: NodeEvent }
  /** A hook is to be called; `hookOver` aborts its signal. */
  | { readonly kind: 'release'; readonly id: number; readonly call: Omit<ReleaseCall, 'signal'> }
  | { readonly kind: 'acquire'; readonly id: number; readonly call: Omit<AcquireCall, 'signal'> }
  /** An operator has asked for a reload; answered by `hookEnded`. */
  | { readonly kind: 'reloadAsked'; readonly id: number }
  | { readonly kind: 'hookOver'; readonly id: number; readonly reason: HookEnd }
  | {
      readonly kind: 'log';
      /** Names of the nested loggers, outermost first. */
      readonly components: readonly string[];
      readonly level: LogLevel;
      readonly event: string;
      readonly fields: Readonly<Record<string, unknown>>;
    }
  | { readonly kind: 'answer'; readonly id: number; readonly value: unknown }
  | { readonly kind: 'failed'; readonly id: number; readonly failure: ThreadFailure }
  /** Everything is closed. The last message; with the last view and numbers, if the core ever existed. */
  | { readonly kind: 'ended'; readonly last: LastReadings | undefined };

export interface LastReadings {
  readonly view: ViewAnswer;
  readonly stats: NodeStats;
}

/** Requests that the application's thread blocks on until they are answered. */
export type Question =
  /** `basis`: the edition of the view that the application has; 0 for none. */
  | { readonly kind: 'view'; readonly basis: number }
  | { readonly kind: 'stats' }
  | { readonly kind: 'clock' }
  /** See `NodeRunner.material`. */
  | { readonly kind: 'material' }
  | { readonly kind: 'confirmShardMap'; readonly node: NodeId; readonly version: number };

export type Answer =
  /** `seq`: number of the newest event that the view includes. */
  | { readonly kind: 'view'; readonly seq: number; readonly view: ViewAnswer }
  | { readonly kind: 'stats'; readonly stats: NodeStats }
  | { readonly kind: 'clock'; readonly nowMs: number }
  | { readonly kind: 'material'; readonly material: TlsMaterial | undefined }
  | { readonly kind: 'confirmShardMap'; readonly success: boolean; readonly currentIndex: number };
