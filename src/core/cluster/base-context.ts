/**
 * The parts of `ClusterContext` that belong to no component. Each component declares an interface with what it uses of
 * these and of the other components. It picks members from a class that it may import, and spells them out where the
 * import would make a cycle (`test/tidy.test.ts`).
 */
import type { BytePool } from '../../base/byte-pool.ts';
import type { MonotonicMs } from '../../base/machine.ts';
import type { Random } from '../../base/random.ts';
import type { MemberId, NodeId, RequestId } from '../../model/ids.ts';
import type { RecoveredLog } from '../../model/cluster/log.ts';
import type { Timing } from '../../model/cluster/timing.ts';
import type { PeerMessage } from '../../wire/peer/peer-message.ts';
import type { Serf } from '../serf/serf.ts';
import type { ClusterConfig } from './config.ts';
import type { ClusterEffect } from './messages.ts';

export interface BaseContext {
  readonly config: ClusterConfig;
  readonly random: Random;
  recovered: RecoveredLog;
  readonly serf: Serf;
  readonly router: PeerSender;
  readonly pool: BytePool;
  hasChanged: boolean;
  hasOnlyStoreTraffic: boolean;
  readonly timing: Timing;
  check(): void;
  nextRequestId(): RequestId;
  wallMs(now: MonotonicMs): number;
}

/** The sending half of `PeerRouter`. The other half calls almost every component. */
export interface PeerSender {
  send(to: MemberId, message: PeerMessage, effects: ClusterEffect[], when?: 'soon' | 'routine'): void;
  sendToNode(node: NodeId, message: PeerMessage, effects: ClusterEffect[]): void;
  onResponse(from: MemberId, now: MonotonicMs): void;
  periodicMode(to: MemberId, now: MonotonicMs): 'routine' | undefined;
}
