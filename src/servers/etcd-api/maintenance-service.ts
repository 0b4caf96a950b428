/** Implements etcd's Maintenance service. */
import type { AlarmRequest } from '../../gen/etcd-messages.ts';
import type { Alarm } from '../../model/kv/alarm.ts';
import { stoppedReason } from '../../model/cluster/stopped-cluster.ts';
import { activeAlarms, includesAlarm } from './alarms.ts';
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import { databaseSize } from './database-size.ts';
import { endWithError, EtcdError } from './etcd-error.ts';
import { ETCD_VERSION } from './etcd-version.ts';
import { isLearner, memberOf } from './members.ts';
import { asEtcdError } from './node-errors.ts';
import { etcdIdOf } from './reply-header.ts';
import { type Service, type ServiceContext, unary } from './service.ts';
import { callStore, FRESH_READ } from './store-responses.ts';
import { StreamLimitError } from '../../api/management/errors.ts';
import { catchUp } from '../../api/catch-up.ts';
import { pacedPieces } from '../../api/paced-backup.ts';
import { encodePaddedBackup } from '../../wire/raft/backup-file.ts';
import { encodeMessage } from '../../wire/etcd/message-codec.ts';

export function maintenanceService(context: ServiceContext): Service {
  const { handle, store, header } = context;
  const replayed = async (call: GrpcCall): Promise<void> => {
    if (store.isReplaying) await callStore(store, { ...FRESH_READ, consistency: 'stale' }, 'range', call);
  };
  const hash = async (
    revision: number,
    call: GrpcCall,
  ): Promise<{ hash: number; compactRevision: number; at: number }> => {
    const response = await callStore(store, { kind: 'hash', revision }, 'hash', call);
    return { hash: response.result.hash, compactRevision: response.result.compacted, at: response.revision };
  };

  return {
    ...unary('/etcdserverpb.Maintenance/Status', async (_, call) => {
      await replayed(call);
      const view = handle.view();
      const { leader, term, commitIndex, appliedIndex, supersededBy } = view;
      const size = databaseSize(handle.stats().kv);
      const errors = activeAlarms(handle).map(({ memberId, type }) => `memberID:${memberId} alarm:${type} `);
      if (supersededBy !== undefined) errors.unshift(stoppedReason(supersededBy));
      return {
        header: header.at(store.revision),
        version: ETCD_VERSION,
        dbSize: size,
        dbSizeInUse: size,
        leader: leader === undefined ? '0' : etcdIdOf(leader),
        raftIndex: commitIndex,
        raftTerm: term,
        raftAppliedIndex: appliedIndex,
        errors: leader === undefined ? ['etcdserver: no leader', ...errors] : errors,
        isLearner: isLearner(view),
      };
    }),

    ...unary('/etcdserverpb.Maintenance/Alarm', async (request, call) => {
      await replayed(call);
      const alarms = await performAlarmRequest(context, request);
      return {
        header: header.at(store.revision),
        alarms: alarms.map(({ type, memberId }) => ({ alarm: type, memberID: memberId })),
      };
    }),

    // This is a no-op, because the store never needs defragmentation.
    ...unary('/etcdserverpb.Maintenance/Defragment', async (_, call) => {
      await replayed(call);
      return { header: header.at(store.revision) };
    }),

    ...unary('/etcdserverpb.Maintenance/Hash', async (_, call) => {
      const { hash: sum, at } = await hash(0, call);
      return { header: header.at(at), hash: sum };
    }),
    ...unary('/etcdserverpb.Maintenance/HashKV', async ({ revision }, call) => {
      const { at, ...reply } = await hash(revision, call);
      return { header: header.at(at), ...reply };
    }),

    '/etcdserverpb.Maintenance/Snapshot': {
      kind: 'unary',
      handle: (call) => void sendSnapshot(context, call),
    },

    ...unary('/etcdserverpb.Maintenance/MoveLeader', async ({ targetID }) => {
      const view = handle.view();
      if (view.leader !== view.id) throw new EtcdError('failedPrecondition', 'etcdserver: not leader');
      const target = memberOf(view, targetID);
      if (target === undefined || target.isLearner)
        throw new EtcdError('failedPrecondition', 'etcdserver: bad leader transferee');
      try {
        if (target.node !== view.id) await handle.ask('stepDown', { to: target.node });
      } catch (error) {
        throw asEtcdError(error);
      }
      return { header: header.at(store.revision) };
    }),

    ...unary('/etcdserverpb.Maintenance/Downgrade', ({ action, version }) => {
      if (action === 'CANCEL') throw new EtcdError('failedPrecondition', 'etcdserver: no inflight downgrade job');
      if (!/^\d+\.\d+(?:\.\d+(?:[-+].+)?)?$/.test(version))
        throw new EtcdError('invalidArgument', 'etcdserver: wrong downgrade target version format');
      const reason = 'funknode cannot run as another etcd version: to downgrade funknode, restart one node at a time';
      throw new EtcdError('invalidArgument', 'etcdserver: invalid downgrade target version', reason);
    }),
  };
}

/** Returns the alarms that the request listed, raised or cleared. */
async function performAlarmRequest(
  { handle, store }: ServiceContext,
  { action, alarm: type, memberID }: AlarmRequest,
): Promise<readonly Alarm[]> {
  if (action !== 'ACTIVATE') await callStore(store, FRESH_READ, 'range');
  if (action === 'GET') return activeAlarms(handle).filter((alarm) => type === 'NONE' || alarm.type === type);
  if (type === 'NONE') return [];
  const alarm: Alarm = { type, memberId: memberID };
  if (action === 'ACTIVATE' || includesAlarm(handle.stats().kv.alarms ?? [], alarm)) {
    await callStore(store, { kind: 'changeAlarm', change: { alarm, isRaised: action === 'ACTIVATE' } }, 'done');
    return [alarm];
  }
  if (!activeAlarms(handle).some((one) => one.type === type && [one.memberId, '0'].includes(memberID))) return [];
  const advice = handle.view().room === 'full' ? 'free some disk space' : 'delete some keys';
  const problem = `the store is still low on space: ${advice}, and the alarm will clear automatically`;
  throw new EtcdError('failedPrecondition', `etcdserver: ${problem}`);
}

/**
 * The call fails if the client stops reading for this long, because its copy of the state stays in memory until the
 * call ends.
 */
const STALLED_MS_MAX = 30_000;

/**
 * Streams a backup for `etcdctl snapshot save`. `funknode restore` creates a new cluster from the file. Unlike etcd, a
 * node without a leader refuses. The status is not UNAVAILABLE, which etcd's client would retry without a message.
 */
async function sendSnapshot({ handle, store, header }: ServiceContext, call: GrpcCall): Promise<void> {
  try {
    await catchUp(handle);
    // The header must not name a revision that the copy lacks, so it is read in between.
    const revision = store.revision;
    const backup = await handle.backupInParts({ stale: true });
    const { size, pieces } = encodePaddedBackup(backup);
    let remainingBytes = size;
    for await (const blob of pacedPieces(backup, pieces)) {
      remainingBytes -= blob.length;
      const response = { header: header.at(revision), remainingBytes, blob };
      if (!call.send(encodeMessage('etcdserverpb.SnapshotResponse', response))) await writable(call);
      if (call.isOver) return;
    }
    call.end();
  } catch (error) {
    endWithError(
      call,
      error instanceof StreamLimitError ? new EtcdError('resourceExhausted', error.message) : asEtcdError(error),
    );
  }
}

/** Resolves when the client has read the pending data or has disconnected. */
function writable(call: GrpcCall): Promise<void> {
  if (call.isOver) return Promise.resolve();
  return new Promise((resolve, reject) => {
    const stalled = (): void => reject(new EtcdError('resourceExhausted', 'the client is not reading the snapshot'));
    const timeout = setTimeout(stalled, STALLED_MS_MAX);
    const proceed = (): void => {
      clearTimeout(timeout);
      resolve();
    };
    call.onWritable = proceed;
    call.onCancel = proceed;
  });
}
