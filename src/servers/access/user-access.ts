/** Access control based on the users, roles and tokens in the store. All of a node's servers share one instance. */
import { whenBudgetAllows } from '../../io/pacing/job-queues.ts';
import type { AccessControl, AuditRecord, Logins } from '../../api/access/access-control.ts';
import { ANONYMOUS } from '../../api/access/access-control.ts';
import { NotLeaderError } from '../../api/handle-errors.ts';
import { changeAuth } from '../../api/access/auth-store.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import {
  MANAGEMENT_ROLES,
  type Caller,
  type ManagementRight,
  type AccessRequirement,
  type Refusal,
  type Principal,
} from '../../model/access.ts';
import type { AuthUser, AuthView } from '../../model/auth.ts';
import type { Identity } from '../../model/identity.ts';
import { removedText } from '../../model/removal.ts';
import type { AuditLog } from './audit-log.ts';
import { type Credential, Credentials, explainUnusableToken, isBlank } from './credentials.ts';
import { TokenSigner } from './login-tokens.ts';
import { Passwords } from './passwords.ts';
import { Rights, ROOT } from './rights.ts';

/** How long a node that does not replicate the store may use its cached users and roles. */
const AUTH_CACHE_MS = 2_000;
const ALL_RIGHTS: readonly ManagementRight[] = ['read', 'operate', 'admin'];

/**
 * Records whether authentication was enforced, and survives restarts. A node that required authentication before a
 * restart keeps requiring it until it hears from a leader.
 */
export interface EnforcementMemory {
  readonly wasEnforced: boolean;
  readonly remember: (isEnforced: boolean) => void;
}

export interface UserAccessOptions {
  readonly store: StoreAccess;
  /** Whether the node replicates the store. If not, it fetches users and roles from other nodes. */
  readonly followsStore: boolean;
  /** Whether the node cannot fetch users either, because it has no Raft port. */
  readonly isServiceNode?: boolean;
  /**
   * Whether the node rejects plaintext connections. If so, permissions are checked even when authentication is disabled
   * in the store. `recheck` must be called after this changes.
   */
  readonly isSecured: boolean;
  /** Whether any user certificate has full access while authentication is disabled in the store, as in etcd. */
  readonly trustsCertificates?: boolean;
  /** Returns the current time in Unix milliseconds. */
  readonly wall: () => number;
  readonly tokenMs?: number;
  /** Whether this node signs login tokens. If not, the leader handles logins. Default: true. */
  readonly signsLogins?: boolean;
  /**
   * This node's ID. A caller that presents this node's own certificate gets the same access to keys as `node.kv`.
   * Recipes that run on an embedded node rely on this.
   */
  readonly ownId?: string;
  readonly memory?: EnforcementMemory | undefined;
  readonly audit?: AuditLog;
  /** Called with each state that a leader has confirmed, before any request is checked against it. */
  readonly onConfirmed?: (auth: AuthView) => void;
}

/** On a node that does not replicate the store, a request waits for a refresh if the last one is older than this. */
const OUTDATED_MS = 10_000;

export class UserAccess implements AccessControl, Logins {
  readonly #options: UserAccessOptions;
  readonly #passwords: Passwords = new Passwords();
  readonly #credentials: Credentials;
  readonly #listeners: Set<() => void> = new Set();
  #view: AuthView;
  #rights: Map<string, Rights> = new Map();
  /** The time at which a leader last confirmed the view, or undefined if none has yet. */
  #confirmedAt: number | undefined;
  #refreshing: Promise<void> | undefined;
  /** The wall-clock time at which the last refresh ended, whether or not it succeeded. */
  #refreshedAt: number = Number.NEGATIVE_INFINITY;
  #signer: TokenSigner | undefined;
  /** Simultaneous logins share one new signer, because each signer adds a key to the store. */
  #findingSigner: Promise<TokenSigner> | undefined;
  #wasEnforced: boolean;
  isEnforced = true;

  constructor(options: UserAccessOptions) {
    const { store, wall, memory } = options;
    this.#wasEnforced = memory?.wasEnforced ?? false;
    this.#options = options;
    this.#view = store.auth;
    this.#credentials = new Credentials(this.#passwords, wall);
    store.onAuthChange(() => {
      // A node that is catching up passes through states from before authentication was enabled.
      const isOutdated = this.#view.isEnabled && !store.auth.isEnabled && store.auth.revision < this.#view.revision;
      if (options.followsStore && !isOutdated) this.#adopt(store.auth);
    });
  }

  /** Has the leader confirm the users once, so that the node can still check credentials if it loses its leader. */
  onLeaderKnown(): void {
    if (this.#confirmedAt === undefined && this.#isEnabled()) void this.#refresh();
  }

  /** Makes open streams recheck their permissions. */
  recheck(): void {
    this.#adopt(this.#view);
    for (const listener of this.#listeners) listener();
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  refusal(caller: Caller, need: AccessRequirement): Refusal | undefined {
    if (!this.#isEnabled()) {
      if (this.#isConfirmed()) return undefined;
      void this.#refresh();
      return isServedWithoutLeader(need) ? undefined : UNREADY;
    }
    // A token or a password is valid on any connection.
    const usesCertificate = caller.token === undefined || this.#trustedUser(caller) !== undefined;
    const lostAccess = usesCertificate ? caller.lostAccess?.() : undefined;
    if (lostAccess !== undefined) return { kind: 'unknown', reason: lostAccess };
    if (this.#trustedUser(caller) !== undefined) {
      if (this.#isConfirmed()) return undefined;
      void this.#refresh();
      if (!this.#wasEnforced) return isServedWithoutLeader(need) ? undefined : UNREADY;
    }
    // In an unsecured cluster, anyone can get this information through gossip. Nodes that fetch the shard map from
    // other nodes also have no credential to present.
    if (!this.#options.isSecured && need.kind === 'manage' && need.right === 'read') return undefined;
    const credential = this.#credentials.of(caller, this.#view);
    if (credential === undefined) {
      const reason = describeAuthFailure(caller, this.#view);
      if (reason !== NO_USERS_LOADED) return { kind: 'unknown', reason };
      const cause = this.#options.isServiceNode === true ? SERVICE_HAS_NO_USERS : reason;
      return { kind: 'unknown', reason: cause, isUnverifiable: true };
    }
    const refusal = this.#missingPermission(credential, need);
    if (refusal !== undefined || this.#confirmedAt !== undefined) return refusal;
    if (isServedWithoutLeader(need) || isIrrevocable(caller, credential)) return undefined;
    // The node may have missed a revocation while it was down, or may not have replayed it yet.
    void this.#refresh();
    return this.#options.isServiceNode === true ? { ...UNVERIFIED, reason: SERVICE_HAS_NO_USERS } : UNVERIFIED;
  }

  #missingPermission(credential: Credential, need: AccessRequirement): Refusal | undefined {
    if (credential.kind === 'node') {
      const isOwnKeyAccess = credential.identity.nodeId === this.#options.ownId && need.kind !== 'manage';
      return isOwnKeyAccess && this.#options.followsStore ? undefined : authorizeNode(credential.identity, need);
    }
    // A node that does not replicate the store is not notified when a token is revoked or a user is deleted.
    if (!this.#options.followsStore && !this.#isConfirmed()) void this.#refresh();
    const rights = this.#rightsOf(credential.user);
    if (rights.may(need)) return undefined;
    return { kind: 'forbidden', reason: `user ${credential.user.name} ${describeMissingPermission(need)}` };
  }

  get isOutdated(): boolean {
    if (this.#options.followsStore || !this.#view.isEnabled) return false;
    return Math.abs(this.#options.wall() - this.#refreshedAt) > OUTDATED_MS;
  }

  async settle(caller: Caller): Promise<void> {
    await this.#refresh();
    await this.#credentials.checkPassword(caller, this.#view);
  }

  userOf(caller: Caller): string | undefined {
    const credential = this.#credentials.of(caller, this.#view);
    return credential?.kind === 'user' ? credential.user.name : undefined;
  }

  principalOf(caller: Caller): Principal {
    const principal = this.#resolvePrincipal(caller);
    // In an unsecured cluster, reading does not require a credential, so every caller has the read permission.
    return this.#options.isSecured || principal.rights.length > 0 ? principal : { ...principal, rights: ['read'] };
  }

  /** Returns the name in the caller's certificate if, as far as this node knows, that alone grants full access. */
  #trustedUser({ identity }: Caller): string | undefined {
    const isTrusted = this.#options.trustsCertificates === true && !this.#view.isEnabled;
    return isTrusted && identity?.kind === 'user' ? identity.user : undefined;
  }

  #resolvePrincipal(caller: Caller): Principal {
    const trusted = this.#trustedUser(caller);
    if (trusted !== undefined && this.#isConfirmed())
      return { ...ANONYMOUS, user: trusted, shown: 'certificate', rights: ALL_RIGHTS, roles: [ROOT] };
    const credential = this.#credentials.of(caller, this.#view);
    if (credential === undefined) return ANONYMOUS;
    const { shown, endsAt } = credential;
    if (credential.kind === 'node') {
      const { nodeId: node, role } = credential.identity;
      return { ...ANONYMOUS, node, shown, endsAt, rights: role === 'voter' ? ALL_RIGHTS : ['read'] };
    }
    const { management: rights, permissions } = this.#rightsOf(credential.user);
    const { name: user, roles } = credential.user;
    return { user, node: undefined, shown, endsAt, rights, roles, permissions };
  }

  record(caller: Caller, method: string, refusal: Refusal | undefined): void {
    const { user, node } = this.principalOf(caller);
    this.#options.audit?.add(caller, { user, node }, method, refusal);
  }

  audit(limit: number): readonly AuditRecord[] {
    return this.#options.audit?.read(limit) ?? [];
  }

  forStream(caller: Caller): Caller {
    return this.#credentials.lasting(caller, this.#view);
  }

  hash(password: string): Promise<string> {
    return this.#passwords.hash(password);
  }

  async logIn(name: string, password: string): Promise<string | undefined> {
    if (this.#options.signsLogins === false) throw new NotLeaderError(undefined);
    await this.#refresh();
    await whenBudgetAllows();
    const user = this.#view.users.find((one) => one.name === name);
    const isCorrect = await this.#passwords.verify(password, user?.passwordHash ?? '');
    if (!isCorrect || user === undefined) return undefined;
    this.#findingSigner ??= this.#currentSigner().finally(() => {
      this.#findingSigner = undefined;
    });
    const signer = await this.#findingSigner;
    await whenBudgetAllows();
    return signer.sign(user, this.#options.wall());
  }

  #isEnabled(): boolean {
    if (this.#view.isEnabled || this.#options.isSecured) return true;
    return this.#wasEnforced && this.#confirmedAt === undefined;
  }

  #isConfirmed(): boolean {
    if (this.#confirmedAt === undefined) return false;
    return this.#options.followsStore || performance.now() - this.#confirmedAt < AUTH_CACHE_MS;
  }

  #rightsOf(user: AuthUser): Rights {
    let rights = this.#rights.get(user.name);
    if (rights === undefined) {
      rights = new Rights(user, this.#view);
      this.#rights.set(user.name, rights);
    }
    return rights;
  }

  #adopt(view: AuthView): void {
    const hasChanged = view !== this.#view;
    this.#view = view;
    this.isEnforced = this.#isEnabled() || !this.#options.followsStore || !this.#isConfirmed();
    const isKnown = view.isEnabled || this.#confirmedAt !== undefined;
    if (isKnown && view.isEnabled !== this.#wasEnforced) {
      this.#wasEnforced = view.isEnabled;
      this.#options.memory?.remember(view.isEnabled);
    }
    if (!hasChanged) return;
    this.#rights = new Map();
    this.#credentials.forget();
    for (const listener of this.#listeners) listener();
  }

  /** Fetches the latest users and roles from a leader. Concurrent callers share one request. */
  #refresh(): Promise<void> {
    this.#refreshing ??= new Promise<void>((resolve) => {
      const { store, followsStore } = this.#options;
      store.submit({ kind: 'readAuth' }, (response) => {
        this.#refreshing = undefined;
        this.#refreshedAt = this.#options.wall();
        const isOld = response.kind === 'refused' && response.code === 'OLD_MEMBER';
        // If the leader's version does not support users, the cluster cannot have any.
        if (response.kind === 'done' || isOld) this.#confirmedAt = performance.now();
        const fetched = response.kind === 'done' && response.result.kind === 'auth' ? response.result.auth : this.#view;
        const isNewer = !followsStore || fetched.revision > store.auth.revision;
        const view = isNewer ? fetched : store.auth;
        if (response.kind === 'done') this.#options.onConfirmed?.(view);
        this.#adopt(view);
        resolve();
      });
    });
    return this.#refreshing;
  }

  /** Returns a signer whose public key is in the store. */
  async #currentSigner(): Promise<TokenSigner> {
    const { store, wall, tokenMs } = this.#options;
    const now = wall();
    const present = this.#signer;
    const isKeyStored = this.#view.loginKeys.some(({ publicKey }) => publicKey === present?.key.publicKey);
    if (present !== undefined && isKeyStored && !present.needsRotation(now)) return present;
    const signer = new TokenSigner(now, tokenMs);
    await changeAuth(store, { kind: 'addLoginKey', key: signer.key, now });
    this.#signer = signer;
    return signer;
  }
}

const NO_USERS_LOADED =
  'this node has had no leader since it started, so it has not loaded any users: use a certificate for the root user';

const SERVICE_HAS_NO_USERS =
  "a service node does not know the cluster's users: use another node, or connect directly with root's certificate";

const UNREADY: Refusal = {
  kind: 'unready',
  reason: 'this node has not yet learned from a leader whether the cluster has users',
};

const UNVERIFIED: Refusal = {
  kind: 'unready',
  reason: 'this node has had no leader since it started, so it cannot check whether the credential is still valid',
  isUnverifiable: true,
};

/** Returns true for the credentials that must work without a leader: the node's own, and a certificate for `root`. */
function isIrrevocable({ isOwn, lostAccess }: Caller, credential: Credential): boolean {
  if (credential.shown !== 'certificate') return false;
  // Another node's certificate can name a user that it forwards a call for.
  return isOwn === true || (lostAccess === undefined && credential.kind === 'user' && credential.user.name === ROOT);
}

/** Returns true for requests that a node can serve without a leader. */
function isServedWithoutLeader(need: AccessRequirement): boolean {
  return need.kind === 'known' || (need.kind === 'manage' && need.right === 'read');
}

/**
 * Authorizes a request from another node. Nodes forward requests that they cannot serve themselves, after they have
 * authorized the original caller.
 */
function authorizeNode(
  { nodeId, role }: Extract<Identity, { kind: 'node' }>,
  need: AccessRequirement,
): Refusal | undefined {
  if (role === 'voter' || isServedWithoutLeader(need)) return undefined;
  const advice = 'to use a user certificate, connect to a voter';
  return {
    kind: 'forbidden',
    reason: `node ${nodeId} is not a voter, so it has read-only access to the cluster: ${advice}`,
  };
}

function describeAuthFailure({ identity, token, removed }: Caller, view: AuthView): string {
  if (removed !== undefined) return removedText(removed);
  if (isBlank(view) && (token !== undefined || identity !== undefined)) return NO_USERS_LOADED;
  if (token !== undefined)
    return explainUnusableToken(token, view) ?? 'the token or password is invalid, expired or revoked';
  if (identity?.kind === 'user') return `the certificate's user ${identity.user} does not exist in this cluster`;
  return 'this cluster requires a certificate, a token, or a user name and password';
}

function describeMissingPermission(need: AccessRequirement): string {
  if (need.kind === 'manage')
    return `lacks the "${need.right}" permission, which role ${MANAGEMENT_ROLES[need.right]} grants`;
  return need.kind === 'writeKeys' ? 'may not write these keys' : 'may not read these keys';
}
