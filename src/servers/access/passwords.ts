/**
 * Hashes and verifies passwords. The store keeps salted hashes that are slow to brute-force. New hashes use scrypt, and
 * hashes that come from etcd use bcrypt.
 */
import { createHmac, randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import { BusyError } from '../../api/kv/kv-errors.ts';
import { verifyBcrypt } from '../../io/bcrypt.ts';
import { isBcryptHash } from '../../model/security/bcrypt-hash.ts';

interface Cost {
  readonly log2: number;
  readonly blockSize: number;
  readonly parallelization: number;
}

/**
 * Computing a hash takes 32 MiB of memory and about 100 ms. It must stay fast even on a busy machine, because `etcdctl`
 * allows only two seconds for a login.
 */
const COST: Cost = { log2: 15, blockSize: 8, parallelization: 1 };
const MEMORY_BYTES_MAX: number = 64 * 1024 * 1024;
const SALT_BYTES = 16;
const HASH_BYTES = 32;
/**
 * The number of queued hash operations, which amounts to ten seconds of work, at which further requests are rejected.
 * A user who has none queued is still admitted, so the number of users bounds the excess.
 */
const WAITING_MAX = 100;
/** The maximum number of different passwords that are queued for one user. */
const GUESSES_MAX = 16;
/** The queue for new passwords. The others are named after the stored hash, so unknown users share one. */
const NEW_PASSWORDS = 'new';
/** The maximum number of verified passwords to cache. A cached password is accepted without being hashed again. */
const CACHE_ENTRIES_MAX = 1_000;
const HASH_PATTERN = /^\$scrypt\$ln=(\d+),r=(\d+),p=(\d+)\$([\w+/]+)\$([\w+/]+)$/;

const derive: (password: string, salt: Uint8Array, bytes: number, options: object) => Promise<unknown> =
  promisify(scrypt);

/**
 * Computes one hash at a time, because hashing runs on a thread pool that is also used for writing to disk. Users take
 * turns, so that wrong passwords for one user do not lock out the others.
 */
export class Passwords {
  #last: Promise<unknown> = Promise.resolve();
  #waiting = 0;
  readonly #queues: Map<string, { last: Promise<unknown>; length: number }> = new Map();
  /** The checks in progress. Simultaneous logins with the same password share one. */
  readonly #checks: Map<string, Promise<boolean>> = new Map();
  /** The HMAC key for cached passwords. It makes the cache entries useless outside this process. */
  readonly #secret: Uint8Array = randomBytes(HASH_BYTES);
  readonly #known: Set<string> = new Set();

  /**
   * Returns a hash in the standard format used by password libraries: `$scrypt$ln=15,r=8,p=1$SALT$HASH`. Each call uses
   * a new salt. Rejects with {@link BusyError} if too many hashes are pending.
   */
  hash(password: string): Promise<string> {
    return this.#enqueue(NEW_PASSWORDS, WAITING_MAX, async () => {
      const { log2, blockSize, parallelization } = COST;
      const salt = randomBytes(SALT_BYTES);
      const parts = [salt, await deriveHash(password, salt, COST)].map((bytes) =>
        bytes.toBase64({ omitPadding: true }),
      );
      return `$scrypt$ln=${log2},r=${blockSize},p=${parallelization}$${parts.join('$')}`;
    });
  }

  /**
   * Verifies a password against `storedHash`. If the hash is empty, verification fails but takes as long as it does for
   * a wrong password. Rejects with {@link BusyError} if too many hashes are pending.
   */
  async verify(password: string, storedHash: string): Promise<boolean> {
    // Never accept an empty password. Version 0.2.0 stored the hash of the empty string when a request did not include
    // a password.
    if (password === '') return false;
    const mark = createHmac('sha256', this.#secret).update(`${storedHash}\0${password}`).digest('base64');
    if (this.#known.has(mark)) return true;
    const check =
      this.#checks.get(mark) ?? this.#check(password, storedHash, mark).finally(() => this.#checks.delete(mark));
    this.#checks.set(mark, check);
    return await check;
  }

  async #check(password: string, storedHash: string, mark: string): Promise<boolean> {
    const isCorrect = await this.#enqueue(storedHash, GUESSES_MAX, () =>
      isBcryptHash(storedHash) ? verifyBcrypt({ password, hash: storedHash }) : verifyScrypt(password, storedHash),
    );
    if (!isCorrect) return false;
    if (this.#known.size >= CACHE_ENTRIES_MAX) this.#known.clear();
    this.#known.add(mark);
    return true;
  }

  async #enqueue<T>(name: string, lengthMax: number, work: () => Promise<T>): Promise<T> {
    const queue = this.#queues.get(name) ?? { last: Promise.resolve(), length: 0 };
    if (queue.length >= lengthMax || (queue.length > 0 && this.#waiting >= WAITING_MAX))
      throw new BusyError('too many password checks are already pending on this node');
    this.#queues.set(name, queue);
    queue.length += 1;
    this.#waiting += 1;
    // Only the first operation of each queue waits for the thread.
    const done = queue.last.then(() => this.#runInTurn(work));
    queue.last = done.catch(() => undefined);
    try {
      return await done;
    } finally {
      this.#waiting -= 1;
      queue.length -= 1;
      if (queue.length === 0) this.#queues.delete(name);
    }
  }

  #runInTurn<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#last.then(work);
    this.#last = done.catch(() => undefined);
    return done;
  }
}

async function verifyScrypt(password: string, storedHash: string): Promise<boolean> {
  const [, log2, blockSize, parallelization, salt = '', hash = ''] = HASH_PATTERN.exec(storedHash) ?? [];
  const cost = { log2: Number(log2), blockSize: Number(blockSize), parallelization: Number(parallelization) };
  const computed = await deriveHash(password, Buffer.from(salt, 'base64'), hash === '' ? COST : cost);
  const wanted = Buffer.from(hash, 'base64');
  return computed.length === wanted.length && timingSafeEqual(computed, wanted);
}

async function deriveHash(password: string, salt: Uint8Array, cost: Cost): Promise<Buffer> {
  const { log2, blockSize, parallelization } = cost;
  const options = { cost: 2 ** log2, blockSize, parallelization, maxmem: MEMORY_BYTES_MAX };
  return (await derive(password, salt, HASH_BYTES, options)) as Buffer;
}
