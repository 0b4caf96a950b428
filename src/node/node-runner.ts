/**
 * Runs a complete node on behalf of `FunkNode`, either in the caller's thread (`local-node.ts`) or in a worker thread
 * (`thread-node.ts`).
 */
import type { ManageWorkload } from '../api/manage-workload.ts';
import { FunkError } from '../base/errors.ts';
import type { ReloadReport } from '../model/node/reload-report.ts';
import type { HostInterface } from '../config/host-interface.ts';
import type { NodeConfig } from '../config/node-config.ts';
import type { TlsIdentity, TlsMaterial } from '../io/tls/tls-identity.ts';
import type { NodeEvent } from '../model/node/node-event.ts';
import type { ShardState } from '../model/shards/shard-map.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { NodeHandle } from '../api/node-handle.ts';
import type { AcquireCall, ReleaseCall } from '../model/ports/shard-hooks.ts';
import type { Ownerships } from './ownership/ownerships.ts';

/** The application's callbacks. They are all called in the application's thread. */
export interface NodeRunnerHooks {
  readonly logger?: Logger;
  readonly onRelease?: (call: ReleaseCall) => Promise<readonly ShardState[]>;
  /** Whether `onRelease` only waits for holds, in which case it need not be called unless the application uses them. */
  readonly isReleaseHookImplicit?: boolean;
  readonly onAcquire?: (call: AcquireCall) => Promise<void>;
  /** Whether shards are served as soon as they start, without waiting for `onAcquire`. */
  readonly servesBeforeAcquired?: boolean;
  /** Tracks the ownerships that the node's handle returns. */
  readonly ownerships?: Ownerships;
  /** Called when an operator requests a reload through the management API. */
  readonly onReloadRequested?: () => Promise<ReloadReport>;
  /** Called when the node has moved to another address, before the events that report its new endpoints. */
  readonly onMoved?: (to: HostInterface) => void;
  readonly manageWorkload?: ManageWorkload;
  /** Receives every event, in order. It must not throw. */
  readonly onEvent: (event: NodeEvent) => void;
}

export type CreateRunner = (config: NodeConfig, hooks: NodeRunnerHooks) => NodeRunner;

/** What a test cluster supplies to a node. */
export interface SimulatedRunner {
  readonly createRunner: CreateRunner;
}

/** The call requires a running node. */
export class NotRunningError extends FunkError {
  readonly code = 'FUNK_NOT_RUNNING';
}

/** The node's thread could not be started, or exited unexpectedly. */
export class NodeThreadError extends FunkError {
  readonly code = 'FUNK_THREAD';
  /**
   * This value is kept for compatibility. The `stopped` event and the program report exit code 1, because the failure
   * is not an invariant violation in the core.
   */
  readonly exitCode = 70;
}

export interface NodeRunner {
  /**
   * Starts the node. It must be called only once. On failure, it closes everything and rejects with an error that
   * identifies the resource that could not be opened.
   */
  start(): Promise<void>;
  /** Leaves the cluster and closes everything. It may be called at any time, and more than once. */
  stop(): Promise<void>;
  /**
   * Applies the settings that can change while a node is running, and reloads keys and certificates. If the new
   * settings were rejected, `problems` gives the reasons, and `config` contains the previous settings. Rejects with
   * `NotRunningError` if the node is not running.
   */
  reload(config: NodeConfig, problems: readonly string[]): Promise<ReloadReport>;
  /** Reports that the application is healthy, for `appCheck: 'heartbeat'`. */
  heartbeat(): void;
  /**
   * The node's handle, or undefined until the core exists. `view` and `stats` still work after the node has stopped.
   */
  readonly handle: NodeHandle | undefined;
  /** This node's data directory. It is undefined for in-memory storage and before the node has started. */
  readonly dataDir: string | undefined;
  /**
   * The certificate that a secured node presents and the CAs that it trusts. It is undefined if the node is not
   * secured.
   */
  readonly material: TlsMaterial | undefined;
  /** Identifies the peers of a secured node. It is undefined if the node is not secured. */
  readonly identity?: TlsIdentity | undefined;
}
