/** Implements etcd's Maintenance service. */
import type { AlarmMember } from '../../gen/etcd-messages.ts';
import { nodeIdOf } from '../../model/ids.ts';
import { isShortOfSpace } from './alarms.ts';
import { EtcdError } from './etcd-error.ts';
import { ETCD_VERSION } from './etcd-version.ts';
import { memberOf } from './members.ts';
import { asEtcdError } from './node-errors.ts';
import { etcdIdOf } from './reply-header.ts';
import { type Service, type ServiceContext, unary } from './service.ts';
import { sendSnapshot } from './maintenance-snapshot.ts';
import { askStore } from './store-answers.ts';

/** The size reported for an empty store. It counts the store's revision and limits as if they were one key. */
const EMPTY_STORE_BYTES = 64;

export function maintenanceService(context: ServiceContext): Service {
  const { handle, store, header } = context;
  const alarms = (): AlarmMember[] => {
    const { kv } = handle.stats();
    return isShortOfSpace(kv) ? [{ memberID: etcdIdOf(handle.view().id), alarm: 'NOSPACE' }] : [];
  };
  const hash = async (revision: number): Promise<{ hash: number; compactRevision: number; at: number }> => {
    const answer = await askStore(store, { kind: 'hash', revision }, 'hash');
    return { hash: answer.result.hash, compactRevision: answer.result.compacted, at: answer.revision };
  };

  return {
    ...unary('/etcdserverpb.Maintenance/Status', () => {
      const { id, leader, term, commitIndex, appliedIndex, configuration } = handle.view();
      const size = EMPTY_STORE_BYTES + handle.stats().kv.bytes;
      const errors = alarms().map(({ memberID, alarm }) => `memberID:${memberID} alarm:${alarm} `);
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
        isLearner: configuration.learners.some((member) => nodeIdOf(member) === id),
      };
    }),

    ...unary('/etcdserverpb.Maintenance/Alarm', ({ action, alarm, memberID }) => {
      const present = alarms().filter(
        (one) => (alarm === 'NONE' || alarm === one.alarm) && (memberID === '0' || memberID === one.memberID),
      );
      if (action === 'ACTIVATE')
        throw new EtcdError(
          'failedPrecondition',
          'etcdserver: alarms cannot be raised manually: they reflect the state of the store',
        );
      if (action === 'DEACTIVATE' && present.length > 0) {
        const advice = 'delete some keys, and the alarm will clear automatically';
        throw new EtcdError('failedPrecondition', `etcdserver: the store is still low on space: ${advice}`);
      }
      return { header: header.at(store.revision), alarms: present };
    }),

    // This is a no-op, because the store never needs defragmentation.
    ...unary('/etcdserverpb.Maintenance/Defragment', () => ({ header: header.at(store.revision) })),

    ...unary('/etcdserverpb.Maintenance/Hash', async () => {
      const { hash: sum, at } = await hash(0);
      return { header: header.at(at), hash: sum };
    }),
    ...unary('/etcdserverpb.Maintenance/HashKV', async ({ revision }) => {
      const { at, ...reply } = await hash(revision);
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

    ...unary('/etcdserverpb.Maintenance/Downgrade', () => {
      const advice = 'install the other version on one node at a time';
      throw new EtcdError(
        'unimplemented',
        `etcdserver: a funknode cluster does not need to be prepared for a downgrade: ${advice}`,
      );
    }),
  };
}
