/** Reads the holders of locks, elections and jobs, and the time left on their leases, for the console. */
import { utf8 } from '../../base/bytes.ts';
import { prefixRange } from '../../model/prefix-range.ts';
import { type Place, type Room, roomsIn, type RoomsMessage, type ToldPlace, type ToldRoom } from './view/places.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { type LeaseId, NO_LEASE } from '../../model/kv.ts';
import { ask, readKeys } from './store-reads.ts';

const KEYS_MAX = 5_000;
const ROOMS_MAX = 100;
/** The maximum number of holders and waiters shown per resource. */
const PLACES_MAX = 8;
/** The maximum length of a value. Processes normally store their names there, but can store anything. */
const TEXT_MAX = 200;

/** Reads the resources and their holders. Rejects with an error whose message can be shown to users. */
export async function readRooms(store: StoreAccess, canReadLeases: boolean): Promise<RoomsMessage> {
  const { kvs, count } = await readKeys(store, {
    ...prefixRange(utf8('')),
    limit: KEYS_MAX,
    keysOnly: true,
    countOnly: false,
  });
  const keys = kvs.map(({ key, createRevision, lease }) => ({
    key: textOf(key),
    createRevision,
    lease: lease ?? NO_LEASE,
  }));
  const rooms = roomsIn(keys).slice(0, ROOMS_MAX);
  const leaseIds = rooms.flatMap(({ places }) => places.slice(0, PLACES_MAX).map(({ lease }) => lease));
  const shown = new Set(canReadLeases ? leaseIds : []);
  // A process uses one lease for everything that it holds.
  const leases = new Map(await Promise.all([...shown].map(async (id) => [id, await leaseOf(store, id)] as const)));
  const told = await Promise.all(rooms.map((room) => tellRoom(store, room, leases)));
  return { rooms: told, firstKeys: count > KEYS_MAX ? KEYS_MAX : 0 };
}

interface LeaseTime {
  readonly leftSeconds: number;
  readonly ttlSeconds: number;
}

async function tellRoom(
  store: StoreAccess,
  { prefix, places, ...room }: Room,
  leases: ReadonlyMap<LeaseId, LeaseTime | undefined>,
): Promise<ToldRoom> {
  const query = { limit: PLACES_MAX + 1, target: 'createRevision', order: 'ascend' } as const;
  const { kvs } = await readKeys(store, { ...prefixRange(utf8(prefix)), ...query, keysOnly: false, countOnly: false });
  const values = new Map(kvs.map(({ key, value }) => [textOf(key), textOf(value).slice(0, TEXT_MAX)]));
  const tell = ({ key, createRevision: token, standing, lease }: Place): ToldPlace => ({
    key,
    token,
    standing,
    by: values.get(key) ?? '',
    leftSeconds: leases.get(lease)?.leftSeconds,
    ttlSeconds: leases.get(lease)?.ttlSeconds,
  });
  return {
    ...room,
    places: places.slice(0, PLACES_MAX).map(tell),
    more: Math.max(0, places.length - PLACES_MAX),
    lastRun: values.get(`${prefix}last`) ?? '',
  };
}

/**
 * Returns a lease's remaining time, which the leader tracks. Returns undefined if there is no leader or the lease has
 * just expired.
 */
async function leaseOf(store: StoreAccess, id: LeaseId): Promise<LeaseTime | undefined> {
  const answer = await ask(store, { kind: 'readLease', id, withKeys: false }).catch(() => undefined);
  const lease = answer?.result;
  if (lease?.kind !== 'lease' || lease.remainingSeconds < 0) return undefined;
  return { leftSeconds: lease.remainingSeconds, ttlSeconds: lease.ttlSeconds };
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}
