/** Who has a lock, an election or a job, and who waits, by the keys that the recipes (`src/recipes`) and clients of etcd keep in the store. */

export interface LeasedKey {
  readonly key: string;
  readonly createRevision: number;
  /** In decimal digits; `0` for none. */
  readonly lease: string;
}

/** `perhaps`: of a semaphore only its users know how many may have it. */
export type Standing = 'has' | 'waits' | 'perhaps';

export interface Place extends LeasedKey {
  readonly standing: Standing;
}

export interface Room {
  readonly kind: string;
  /** Empty where the name says it all. */
  readonly namespace: string;
  readonly name: string;
  /** All keys of the room begin with this. */
  readonly prefix: string;
  /** The oldest first: that is the order in which they have their turn. */
  readonly places: readonly Place[];
}

const ROOM = /^((.*)\/\.(lock|election|singleton|semaphore|read-write-lock|schedule|once)\/([^/]+)\/)(.+)$/s;

interface Found extends Pick<Room, 'kind' | 'namespace' | 'name' | 'prefix'> {
  readonly rest: string;
}

export function roomsIn(keys: readonly LeasedKey[]): readonly Room[] {
  const rooms = new Map<string, Room>();
  for (const key of [...keys].sort((a, b) => a.createRevision - b.createRevision)) {
    const found = roomOf(key);
    if (found === undefined) continue;
    const { rest, ...named } = found;
    const { places } = rooms.get(named.prefix) ?? { places: [] };
    const isPlace = key.lease !== '0';
    // What has no lease tells of former runs.
    if (!isPlace && named.kind !== 'schedule') continue;
    const place: Place = { ...key, standing: standingOf(named.kind, rest, places) };
    rooms.set(named.prefix, { ...named, places: isPlace ? [...places, place] : places });
  }
  return [...rooms.values()];
}

function roomOf({ key, lease }: LeasedKey): Found | undefined {
  const [, prefix = '', namespace = '', kind, name = '', rest = ''] = ROOM.exec(key) ?? [];
  if (kind !== undefined) return { kind, namespace, name: decodedName(name), prefix, rest };
  // `etcdctl lock` and `elect`, and the libraries of etcd, put the lease behind the name.
  const end = `/${BigInt.asUintN(64, BigInt(lease)).toString(16)}`;
  if (lease === '0' || !key.endsWith(end) || key.length === end.length) return undefined;
  const place = key.slice(0, -end.length);
  return { kind: 'etcd', namespace: '', name: place, prefix: `${place}/`, rest: '' };
}

function standingOf(kind: string, rest: string, before: readonly Place[]): Standing {
  if (before.length === 0) return 'has';
  if (kind === 'semaphore') return 'perhaps';
  // Readers share the lock; a reader waits for the writers before it.
  const isReader = kind === 'read-write-lock' && rest.startsWith('read/');
  return isReader && before.every(({ key, standing }) => standing === 'has' && !/\/write\/[^/]+$/.test(key))
    ? 'has'
    : 'waits';
}

/** Recipes write slashes in names as `%2F`. */
function decodedName(name: string): string {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
}

/** What the node tells the page of them. */
export interface RoomsMessage {
  readonly rooms: readonly ToldRoom[];
  /** Of all keys, only so many were looked through; 0: all. */
  readonly firstKeys: number;
}

export interface ToldRoom extends Omit<Room, 'places' | 'prefix'> {
  readonly places: readonly ToldPlace[];
  /** Places that are not listed. */
  readonly more: number;
  /** Of a planned job: when the last run was planned, and whether it is `done`; empty for none. */
  readonly lastRun: string;
}

export interface ToldPlace {
  readonly key: string;
  /** The fencing token. */
  readonly token: number;
  readonly standing: Standing;
  /** As the process calls itself. */
  readonly by: string;
  /** Seconds until the store gives the place away if the process does not renew its lease; undefined while nobody leads. */
  readonly leftSeconds: number | undefined;
  readonly ttlSeconds: number | undefined;
}
