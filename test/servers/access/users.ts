/** Users of a store in memory, and what they show. */
import { randomBytes, scryptSync } from 'node:crypto';
import { utf8 } from '../../../src/base/bytes.ts';
import type { Caller } from '../../../src/model/access.ts';
import type { AuthChange, KeyPermission } from '../../../src/model/auth.ts';
import type { StoreAnswer } from '../../../src/model/store-request.ts';
import { UserAccess, type UserAccessOptions } from '../../../src/servers/access/user-access.ts';
import { MemoryStore } from '../etcd-api/memory-store.ts';

/** As the store keeps a password, but quick to try out. */
function cheapHash(password: string): string {
  const salt = randomBytes(3);
  const hash = scryptSync(password, salt, 32, { cost: 2, blockSize: 1, parallelization: 1 });
  return `$scrypt$ln=1,r=1,p=1$${salt.toString('base64')}$${hash.toString('base64').replaceAll('=', '')}`;
}

export class Users {
  readonly store: MemoryStore;
  /** In milliseconds since 1970. */
  now = 1_000_000;

  constructor(store: MemoryStore = new MemoryStore()) {
    this.store = store;
  }

  /** As one node of the cluster has it. */
  node(options: Partial<UserAccessOptions> = {}): UserAccess {
    return new UserAccess({
      store: this.store,
      followsStore: true,
      isSecured: false,
      wall: () => this.now,
      ...options,
    });
  }

  change(change: AuthChange): Promise<StoreAnswer> {
    return new Promise((resolve) => this.store.ask({ kind: 'changeAuth', change }, resolve));
  }

  async setPassword(user: string, password: string): Promise<void> {
    await this.change({ kind: 'setPassword', user, passwordHash: cheapHash(password) });
  }

  /** Permissions as `read a-b`, without `-b` for one key; `@name` for a role that need not exist. */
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

  /** With a user `root`. */
  async enforce(): Promise<void> {
    await this.add('root', '@root');
    await this.change({ kind: 'enable' });
  }
}

/** By a certificate of an own authority, which names the user alone. */
export function certified(user: string): Caller {
  return { address: '127.0.0.1:5', identity: { kind: 'user', domain: '', user }, token: undefined };
}

export function bearer(token: string | undefined): Caller {
  return { address: '127.0.0.1:5', identity: undefined, token };
}
