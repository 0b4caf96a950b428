/** Gives the etcd API server and the application's thread access to the node in this thread. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { NodeHandle } from '../api/node-handle.ts';
import type { StoreAccess, StoreWatch } from '../api/store-access.ts';
import type { History } from '../model/ports/history.ts';
import type { AuthView } from '../model/security/auth.ts';
import type { ClusterId } from '../model/ids.ts';
import type { Reader } from '../model/kv/item-list.ts';
import type { Revision } from '../model/kv/kv.ts';
import type { StoreResponse, StoreRequest, WatchOutcome, WatchRequest } from '../model/kv/store-request.ts';
import type { TlsIdentity } from '../io/tls/tls-identity.ts';
import { removeDurably, writeDurably } from '../io/storage/durable-files.ts';
import { StateWriter } from '../io/storage/state-writer.ts';
import { SystemClock } from '../io/system-clock.ts';
import type { NodeConfig } from '../config/node-config.ts';
import type { Logger } from '../model/ports/logger.ts';
import { AuditLog } from '../servers/access/audit-log.ts';
import type { ProtectedMode } from '../servers/access/protected-mode.ts';
import { type EnforcementMemory, UserAccess } from '../servers/access/user-access.ts';
import type { NodeLoop } from './node-loop.ts';
import { errorMessage } from '../model/text/error-text.ts';

/** Creates this node's access control, based on the users in its store. */
export function createUserAccess(
  store: LocalStoreAccess,
  { kind, auditFile: file, clientCertAuth, authTokenTtl }: NodeConfig,
  dataDir: string | undefined,
  parts: {
    readonly identity: TlsIdentity | undefined;
    readonly logger: Logger;
    readonly handle: NodeHandle;
    readonly history: History | undefined;
    readonly onConfirmed: (auth: AuthView) => void;
    readonly protectedMode?: ProtectedMode;
    readonly closers: (() => Promise<void>)[];
  },
): UserAccess {
  const { identity, logger, handle, history, onConfirmed, protectedMode, closers } = parts;
  const clock = new SystemClock();
  const wall = (): number => clock.wall();
  const audit = new AuditLog({
    file,
    logger,
    wall,
    appliedIndex: () => handle.view().appliedIndex,
    onRefused: ({ method, outcome, user, node, address }) =>
      history?.note({ kind: 'refusal', text: `${method}: ${outcome}`, by: user ?? node ?? address }),
  });
  closers.push(() => audit.written());
  const memory = dataDir === undefined ? undefined : openEnforcementMemory(dataDir, logger);
  if (memory !== undefined) closers.push(() => memory.close());
  const access = new UserAccess({
    store,
    followsStore: kind !== 'non-member',
    clusterId: () => store.clusterId,
    get isSecured() {
      return identity?.plain === 'refused';
    },
    trustsCertificates: clientCertAuth,
    tokenMs: authTokenTtl * 1_000,
    ownId: handle.view().id,
    signsLogins: store.mayChangeUsers,
    wall,
    audit,
    onConfirmed,
    memory,
    protectedMode,
  });
  store.onAuthChange(() => access.onLeaderKnown());
  handle.subscribe((event) => event.kind === 'leaderChanged' && event.leader !== undefined && access.onLeaderKnown());
  return access;
}

/** Persists whether authentication is enforced, using a file that exists only while it is. */
function openEnforcementMemory(dataDir: string, logger: Logger): EnforcementMemory & { close(): Promise<void> } {
  const path = join(dataDir, 'ENFORCED');
  const writer = new StateWriter<boolean>(
    (isEnforced) => (isEnforced ? writeDurably(path, '') : removeDurably(path)),
    (error) => logger.log('warn', 'enforcedNotKept', { path, error: errorMessage(error) }),
  );
  return {
    wasEnforced: existsSync(path),
    remember: (isEnforced) => writer.save(isEnforced),
    close: () => writer.close(),
  };
}

export class LocalStoreAccess implements StoreAccess {
  readonly #loop: NodeLoop;
  /** Whether this node may change users. In a secured cluster, voters accept such requests only from other voters. */
  readonly mayChangeUsers: boolean;

  constructor(loop: NodeLoop, mayChangeUsers = true) {
    this.#loop = loop;
    this.mayChangeUsers = mayChangeUsers;
  }

  get isReplaying(): boolean {
    return this.#loop.cluster.isReplaying;
  }

  get clusterId(): ClusterId | undefined {
    return this.#loop.cluster.clusterId;
  }

  get supersededBy(): ClusterId | undefined {
    return this.#loop.cluster.supersededBy;
  }

  get revision(): Revision {
    return this.#loop.cluster.revision;
  }

  get auth(): AuthView {
    return this.#loop.cluster.auth;
  }

  reportFailure(error: unknown, operation: string): void {
    this.#loop.reportFailure(error, operation);
  }

  onAuthChange(listener: () => void): () => void {
    return this.#loop.onAuthChange(listener);
  }

  submit(
    request: StoreRequest,
    responded: (response: StoreResponse) => void,
    reader?: Reader,
    leaderWaitMs?: number,
  ): void {
    if (request.kind === 'changeAuth' && !this.mayChangeUsers) {
      const reason =
        'in a secured cluster, users, roles and tokens can only be changed on a voter, and this node is not a voter';
      queueMicrotask(() => responded({ kind: 'refused', code: 'INVALID', reason }));
    } else this.#loop.callStore(request, responded, reader, leaderWaitMs);
  }

  watch(request: WatchRequest, listener: (outcome: WatchOutcome) => void): StoreWatch {
    return this.#loop.watches.watch(request, listener);
  }

  onTurn(listener: () => void): () => void {
    return this.#loop.onTurn(listener);
  }
}
