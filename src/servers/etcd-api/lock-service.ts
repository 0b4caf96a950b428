/**
 * Implements etcd's Lock service. A lock is attached to a lease, and is released when the lease expires or is revoked.
 */
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { LockQueue } from './lock-queue.ts';
import { type Service, type ServiceContext, unary } from './service.ts';
import { callStore } from './store-responses.ts';

export function lockService({ store, header }: ServiceContext): Service {
  return {
    ...unary('/v3lockpb.Lock/Lock', async ({ name, lease }, call) => {
      const queue = new LockQueue(store, name);
      const joined = await queue.join(lease, EMPTY_BYTES);
      const revision = await queue.waitUntilFirst(call, joined);
      return { header: header.at(revision), key: joined.place.key };
    }),

    ...unary('/v3lockpb.Lock/Unlock', async ({ key }) => {
      const operation = { kind: 'delete', key, rangeEnd: EMPTY_BYTES, prevKv: false } as const;
      const { revision } = await callStore(store, { kind: 'store', operation, consistency: 'linearizable' }, 'delete');
      return { header: header.at(revision) };
    }),
  };
}
