/**
 * Implements etcd's Election service. The candidate with the oldest key in the queue is the leader, and publishes a
 * value through that key.
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import type { LeaderKey } from '../../gen/etcd-messages.ts';
import type { KeyValue, Revision } from '../../model/kv/kv.ts';
import type { GrpcCall } from '../../io/grpc/grpc-call.ts';
import { decodeMessage, encodeMessage } from '../../wire/etcd/message-codec.ts';
import { EtcdError, endWithError } from './etcd-error.ts';
import { compareCreateRevision, LockQueue, type LockWaiter } from './lock-queue.ts';
import { type Service, type ServiceContext, unary } from './service.ts';

export function electionService({ store, header }: ServiceContext): Service {
  /** Updates the candidate's value. Returns the new revision, or undefined if the candidate's key no longer exists. */
  const proclaim = async (queue: LockQueue, place: LockWaiter, value: Uint8Array): Promise<Revision | undefined> => {
    const { key, lease } = place;
    const success = [{ kind: 'put', key, value, prevKv: false, lease }] as const;
    const { revision, result } = await queue.transact({
      kind: 'txn',
      compares: [compareCreateRevision(place)],
      success,
      failure: [],
    });
    return result.succeeded ? revision : undefined;
  };

  /** Streams the leader and its value whenever either changes. */
  const observe = async (call: GrpcCall, request: Uint8Array): Promise<void> => {
    const send = (revision: Revision, kv: KeyValue): boolean =>
      call.send(encodeMessage('v3electionpb.LeaderResponse', { header: header.at(revision), kv }));
    try {
      const { name } = decodeMessage('v3electionpb.LeaderRequest', request);
      const queue = new LockQueue(store, name);
      while (!call.isOver) {
        const { revision, kv } = await queue.first();
        if (kv !== undefined) send(revision, kv);
        const range = kv === undefined ? queue.range : { key: kv.key, rangeEnd: EMPTY_BYTES };
        await queue.waitForEvent(call, [range], revision + 1, (event) => {
          if (kv === undefined || event.kind === 'delete') return true;
          try {
            send(event.kv.modRevision, event.kv);
          } catch (error) {
            call.fail(error);
          }
          return false;
        });
      }
    } catch (error) {
      endWithError(call, error);
    }
  };

  return {
    ...unary('/v3electionpb.Election/Campaign', async ({ name, lease, value }, call) => {
      const queue = new LockQueue(store, name);
      const joined = await queue.join(lease, value);
      const { place, before, revision } = joined;
      if (before !== undefined && Buffer.compare(before.value, value) !== 0) await proclaim(queue, place, value);
      await queue.waitUntilFirst(call, joined);
      const { key, createRevision: rev } = place;
      return { header: header.at(revision), leader: { name, key, rev, lease: place.lease } };
    }),

    ...unary('/v3electionpb.Election/Proclaim', async ({ leader, value }) => {
      const { queue, place } = parseLeaderKey(leader);
      const revision = await proclaim(queue, place, value);
      if (revision === undefined) throw new EtcdError('unknown', 'election: not leader');
      return { header: header.at(revision) };
    }),

    ...unary('/v3electionpb.Election/Resign', async ({ leader }) => {
      const { queue, place } = parseLeaderKey(leader);
      return { header: header.at(await queue.leave(place)) };
    }),

    ...unary('/v3electionpb.Election/Leader', async ({ name }) => {
      const { revision, kv } = await new LockQueue(store, name).first();
      if (kv === undefined) throw new EtcdError('unknown', 'election: no leader');
      return { header: header.at(revision), kv };
    }),

    '/v3electionpb.Election/Observe': { kind: 'unary', handle: (call, request) => void observe(call, request) },
  };

  function parseLeaderKey(leader: LeaderKey | undefined): { readonly queue: LockQueue; readonly place: LockWaiter } {
    if (leader === undefined) throw new EtcdError('unknown', '"leader" field must be provided');
    const { name, key, rev, lease } = leader;
    return { queue: new LockQueue(store, name), place: { key, lease, createRevision: rev } };
  }
}
