/** Runs a whole node for `FunkNode`: in the caller's thread (`local-node.ts`) or in a worker thread (`thread-node.ts`). */
import { FunkError } from '../base/errors.ts';
import type { ReloadReport } from '../model/reload-report.ts';
import type { NodeConfig } from '../config/node-config.ts';
import type { TlsMaterial } from '../io/tls/tls-identity.ts';
import type { NodeEvent } from '../model/node-event.ts';
import type { ShardState } from '../model/shard-map.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { NodeHandle } from '../api/node-handle.ts';
import type { AcquireCall, ReleaseCall } from '../model/ports/shard-hooks.ts';

/** Callbacks of the application, all called in its thread. */
export interface NodeRunnerHooks {
  readonly logger?: Logger;
  readonly onRelease?: (call: ReleaseCall) => Promise<readonly ShardState[]>;
  readonly onAcquire?: (call: AcquireCall) => Promise<void>;
  /** Shards are served from their start, whatever `onAcquire` does. */
  readonly servesBeforeAcquired?: boolean;
  /** An operator asks for a reload by management. */
  readonly onReloadAsked?: () => Promise<ReloadReport>;
  /** Every event, in order. Must not throw. */
  readonly onEvent: (event: NodeEvent) => void;
}

/** The key under which `funknode/testing` passes a {@link CreateRunner} among the hooks of a `FunkNode`. */
export const CREATE_RUNNER: unique symbol = Symbol('createRunner');

export type CreateRunner = (config: NodeConfig, hooks: NodeRunnerHooks) => NodeRunner;

/** The call needs a node that runs. */
export class NotRunningError extends FunkError {
  readonly code = 'FUNK_NOT_RUNNING';
}

/** The node's thread could not be started, or it has ended by itself. */
export class NodeThreadError extends FunkError {
  readonly code = 'FUNK_THREAD';
  /** Kept for compatibility. The event `stopped` and the program report 1, since no invariant of the core is broken. */
  readonly exitCode = 70;
}

export interface NodeRunner {
  /** Call it once. Rejects with what could not be opened; then everything is closed again. */
  start(): Promise<void>;
  /** Leaves the cluster and closes everything. May be called at any time, and again. */
  stop(): Promise<void>;
  /** Takes those of these settings that a running node can take, and reads keys and certificates again. `problems` says why new settings were refused; `config` then has the former ones. Rejects with NotRunningError. */
  reload(config: NodeConfig, problems: readonly string[]): Promise<ReloadReport>;
  /** The application works; for `appCheck: 'heartbeat'`. */
  heartbeat(): void;
  /** Undefined before the core exists. After the stop it still answers `view` and `stats`. */
  readonly handle: NodeHandle | undefined;
  /** The folder of this node's data; undefined in memory and before the start. */
  readonly dataDir: string | undefined;
  /** What a secured node shows to others, and whom it believes; undefined for any other. */
  readonly material: TlsMaterial | undefined;
}
