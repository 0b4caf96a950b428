/** Test users in an in-memory store, and the credentials that they present. */
import { randomBytes, scryptSync } from 'node:crypto';
import { utf8 } from '../../../src/base/bytes.ts';
import type { Caller } from '../../../src/model/security/access.ts';
import type { AuthChange, KeyPermission } from '../../../src/model/security/auth.ts';
import type { StoreResponse } from '../../../src/model/kv/store-request.ts';
import { UserAccess, type UserAccessOptions } from '../../../src/servers/access/user-access.ts';
import { MemoryStore } from '../etcd-api/memory-store.ts';

/** Hashes a password in the store's format, with minimal cost parameters so that it is fast to verify. */
function cheapHash(password: string): string {
  const salt = randomBytes(3);
  const hash = scryptSync(password, salt, 32, { cost: 2, blockSize: 1, parallelization: 1 });
  return `$scrypt$ln=1,r=1,p=1$${salt.toString('base64')}$${hash.toString('base64').replaceAll('=', '')}`;
}

export class Users {
  readonly store: MemoryStore;
  /** The current time in milliseconds since the Unix epoch. */
  now = 1_000_000;

  constructor(store: MemoryStore = new MemoryStore()) {
    this.store = store;
  }

  /** Creates the `UserAccess` of one node in the cluster. */
  node(options: Partial<UserAccessOptions> = {}): UserAccess {
    return new UserAccess({
      store: this.store,
      followsStore: true,
      isSecured: false,
      wall: () => this.now,
      ...options,
    });
  }

  change(change: AuthChange): Promise<StoreResponse> {
    return new Promise((resolve) => this.store.submit({ kind: 'changeAuth', change }, resolve));
  }

  async setPassword(user: string, password: string): Promise<void> {
    await this.change({ kind: 'setPassword', user, passwordHash: cheapHash(password) });
  }

  /**
   * Adds a user. Write a permission as `read a-b`, or as `read a` for a single key. `@name` grants a role, which does
   * not have to exist.
   */
  async add(user: string, ...permissions: readonly string[]): Promise<void> {
    await this.change({ kind: 'addUser', user, passwordHash: '' });
    for (const text of permissions) {
      if (text.startsWith('@')) {
        if (text !== '@root') await this.change({ kind: 'addRole', role: text.slice(1) });
        await this.change({ kind: 'grantRole', user, role: text.slice(1) });
        continue;
      }
      const role = `${user} ${text}`;
      const [allows = '', range = ''] = text.split(' ');
      const [key = '', rangeEnd = ''] = range.split('-');
      const permission = { allows: allows as KeyPermission['allows'], key: utf8(key), rangeEnd: utf8(rangeEnd) };
      await this.change({ kind: 'addRole', role });
      await this.change({ kind: 'grantPermission', role, permission });
      await this.change({ kind: 'grantRole', user, role });
    }
  }

  /** Makes every further request to the store fail. */
  loseLeader(): void {
    this.store.submit = (_request, responded) =>
      queueMicrotask(() => responded({ kind: 'refused', code: 'NO_LEADER', reason: 'no leader was found in time' }));
  }

  /** Adds the user `root` and enables authentication. */
  async enforce(): Promise<void> {
    await this.add('root', '@root');
    await this.change({ kind: 'enable' });
  }
}

/** Returns a caller with a certificate from a custom CA, which contains only the user name. */
export function certified(user: string): Caller {
  return { address: '127.0.0.1:5', identity: { kind: 'user', domain: '', user }, token: undefined };
}

export function bearer(token: string | undefined): Caller {
  return { address: '127.0.0.1:5', identity: undefined, token };
}
