/**
 * The parts of `EntityRuntime` that belong to no component. Each component declares an interface with what it uses of
 * the others. It imports those below it, and spells out the members of those above it.
 */
import type { NodeHost } from '../api/node-host.ts';
import type { ReportFailure } from '../model/node/contained-failures.ts';
import type { Timers } from '../model/ports/timers.ts';
import type { EntityCounts } from '../model/workloads/entity-counts.ts';
import type { FunkNode } from '../node/library/funk-node.ts';
import type { Classes } from './classes.ts';
import type { Settings } from './options.ts';
import type { ClusterStore } from './store/cluster-store.ts';
import type { PostgresStore } from './store/postgres-store.ts';
import type { EntityStore } from './store/store.ts';

export interface BaseContext {
  readonly node: FunkNode;
  readonly nodeHost: NodeHost;
  /** Whether the node can own shards. Otherwise, it only makes calls, and needs no store. */
  readonly isHost: boolean;
  readonly isClosed: boolean;
  readonly settings: Settings;
  readonly timers: Timers;
  /** Returns the time in Unix milliseconds. */
  readonly wall: () => number;
  readonly report: ReportFailure;
  readonly classes: Classes;
  readonly counts: EntityCounts;
  readonly clusterStore: ClusterStore;
  readonly database: PostgresStore | undefined;
  readonly store: EntityStore;
}
