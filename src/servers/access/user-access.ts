/**
 * Access control based on the users, roles and tokens in the store, or on the caller's address if the cluster requires
 * no credentials. All of a node's servers share one instance.
 */
import { settledWithin } from '../../io/with-timeout.ts';
import { whenBudgetAllows } from '../../io/pacing/job-queues.ts';
import type { AccessControl, AuditRecord, Logins, RecordOptions } from '../../api/access/access-control.ts';
import { ANONYMOUS, isPrivileged } from '../../api/access/access-control.ts';
import { toAccessError } from '../../api/access/access-errors.ts';
import { NotLeaderError } from '../../api/handle-errors.ts';
import { changeAuth } from '../../api/access/auth-store.ts';
import {
  isPublic,
  MANAGEMENT_ROLES,
  NO_CREDENTIAL,
  type Caller,
  type ManagementPermission,
  type AccessRequirement,
  type Peer,
  type Refusal,
  type Principal,
} from '../../model/security/access.ts';
import { type AuthUser, type AuthView, belongsToUser } from '../../model/security/auth.ts';
import { accordingToClock } from '../../io/tls/clock-text.ts';
import type { Identity } from '../../model/security/identity.ts';
import { removedText } from '../../model/cluster/removal.ts';
import type { AuditLog } from './audit-log.ts';
import { type Credential, Credentials, explainUnusableToken } from './credentials.ts';
import { TokenSigner } from './login-tokens.ts';
import { Passwords } from './passwords.ts';
import type { ProtectedMode } from './protected-mode.ts';
import { UserPermissions, ROOT } from './user-permissions.ts';
import { type SecurityStateOptions, SecurityStateTracker } from './security-state.ts';

/** How long a node that does not replicate the store may use its cached users and roles. */
const AUTH_CACHE_MS = 2_000;
const ALL_PERMISSIONS: readonly ManagementPermission[] = ['read', 'operate', 'admin'];

/**
 * Records whether authentication was enforced, and survives restarts. A node that required authentication before a
 * restart keeps requiring it until it hears from a leader.
 */
export interface EnforcementMemory {
  readonly wasEnforced: boolean;
  readonly remember: (isEnforced: boolean) => void;
}

export interface UserAccessOptions extends SecurityStateOptions {
  /**
   * Whether the node rejects plaintext connections. If so, permissions are checked even when authentication is disabled
   * in the store. `recheck` must be called after this changes.
   */
  readonly isSecured: boolean;
  /** Whether any user certificate has full access while authentication is disabled in the store, as in etcd. */
  readonly trustsCertificates?: boolean;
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
  /** Without it, an unsecured node trusts every address. */
  readonly protectedMode?: ProtectedMode | undefined;
}

/** On a node that does not replicate the store, a request waits for a refresh if the last one is older than this. */
const OUTDATED_MS = 10_000;
/** How long a management call waits for a refresh during an outage. Operators need a prompt response then. */
const OUTAGE_WAIT_MS = 250;
/** On a node that replicates the store, a burst of privileged calls shares one confirmation for this long. */
const CONFIRMED_MS = 250;

export class UserAccess implements AccessControl, Logins {
  readonly #options: UserAccessOptions;
  readonly #passwords: Passwords = new Passwords();
  readonly #credentials: Credentials;
  readonly #listeners: Set<() => void> = new Set();
  readonly #tracker: SecurityStateTracker;
  /** The view that `#permissions` and the cached credentials belong to. */
  #cachedView: AuthView | undefined;
  #permissions: Map<string, UserPermissions> = new Map();
  #signer: TokenSigner | undefined;
  /** Simultaneous logins share one new signer, because each signer adds a key to the store. */
  #findingSigner: Promise<TokenSigner> | undefined;
  #wasEnforced: boolean;
  isEnforced = true;

  constructor(options: UserAccessOptions) {
    this.#wasEnforced = options.memory?.wasEnforced ?? false;
    this.#options = options;
    this.#credentials = new Credentials(this.#passwords, options.wall);
    this.#tracker = new SecurityStateTracker(options, () => this.#onStateChange());
  }

  /** Has the leader confirm the users, so that the node can still check credentials if it loses its leader. */
  onLeaderKnown(): void {
    const isUnconfirmed = this.#view === undefined || this.#tracker.hasReadFailed;
    if (isUnconfirmed && this.#requiresCredentials()) void this.#tracker.refresh();
  }

  /** See {@link SecurityStateTracker.onRead}. */
  onRead(auth: AuthView | undefined): void {
    this.#tracker.onRead(auth);
  }

  /** Makes open streams recheck their permissions. */
  recheck(): void {
    this.#onStateChange();
    for (const listener of this.#listeners) listener();
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  isRestricted(peer: Peer): boolean {
    const { isSecured, protectedMode } = this.#options;
    return !isSecured && protectedMode?.restricts(peer) === true;
  }

  refusal(caller: Caller, need: AccessRequirement): Refusal | undefined {
    const { state } = this.#tracker;
    const isCurrent = state.kind === 'confirmed' && this.#isCurrent();
    if (!isCurrent) void this.#tracker.refresh();
    if (!this.#requiresCredentials())
      return this.#addressRefusal(caller, need) ?? (isCurrent || isReadOnly(need) ? undefined : UNREADY);
    const isTrusted = this.#trustedUser(caller) !== undefined;
    // A token or a password is valid on any connection.
    const lostAccess = caller.token === undefined || isTrusted ? caller.lostAccess?.() : undefined;
    if (lostAccess !== undefined) return { kind: 'unknown', reason: lostAccess };
    if (this.#isTooStale(caller, need, isTrusted)) return unverified(this.#tracker.failureCause);
    if (isTrusted) return undefined;
    // In an unsecured cluster, anyone can get this information through gossip. Nodes that fetch the shard map from
    // other nodes also have no credential to present.
    if (!this.#options.isSecured && need.kind === 'manage' && need.permission === 'read') return undefined;
    const credential = this.#credentialOf(caller);
    if (credential !== undefined) return this.#missingPermission(credential, need);
    const now = this.#options.wall();
    if (state.kind === 'confirmed') return { kind: 'unknown', reason: describeAuthFailure(caller, state.view, now) };
    if (caller.token !== undefined || caller.identity !== undefined) return unverified(this.#tracker.failureCause);
    return { kind: 'unknown', reason: describeAnonymous(caller, now) };
  }

  /** Applies protected mode. Once passwords are enabled, a caller without one has as little access at any address. */
  #addressRefusal(caller: Caller, need: AccessRequirement): Refusal | undefined {
    if (isPublic(need) || !this.isRestricted(caller)) return undefined;
    // The cluster may turn out to have users, and the caller to be one of them.
    if (caller.token !== undefined && this.#view === undefined) return unverified(this.#tracker.failureCause);
    return this.#options.protectedMode?.refusal(caller);
  }

  /**
   * A node that is cut off from the leader, or has been removed, may still reach gossip and the voters' management
   * ports. It must not act there for a caller whose access has been revoked since, or hand out a backup. A non-member
   * must not vouch for such a caller's certificate either.
   */
  #isTooStale(caller: Caller, need: AccessRequirement, isTrusted: boolean): boolean {
    if (!this.#tracker.hasReadFailed || this.#view === undefined) return false;
    const { followsStore, isSecured } = this.#options;
    const isVouching = isTrusted && isSecured && !followsStore && need.kind !== 'manage';
    return (isPrivileged(need) || isVouching) && !this.#isIrrevocable(caller);
  }

  /** In an unsecured cluster, `root` has no certificate, and logs in with a password. */
  #isIrrevocable(caller: Caller): boolean {
    const { isSecured, store } = this.#options;
    if (irrevocableCredential(caller, this.#view ?? store.auth) !== undefined) return true;
    return !isSecured && this.userOf(caller) === ROOT;
  }

  #credentialOf(caller: Caller): Credential | undefined {
    const view = this.#view;
    return view === undefined
      ? irrevocableCredential(caller, this.#options.store.auth)
      : this.#credentials.of(caller, view);
  }

  #missingPermission(credential: Credential, need: AccessRequirement): Refusal | undefined {
    if (credential.kind === 'node') {
      const isOwnKeyAccess = credential.identity.nodeId === this.#options.ownId && need.kind !== 'manage';
      return isOwnKeyAccess && this.#options.followsStore ? undefined : authorizeNode(credential.identity, need);
    }
    const rights = this.#permissionsOf(credential.user);
    if (rights.may(need)) return undefined;
    return { kind: 'forbidden', reason: `user ${credential.user.name} ${describeMissingPermission(need)}` };
  }

  isOutdated(caller: Caller, need: AccessRequirement): boolean {
    if (this.#view === undefined || !this.#requiresCredentials()) return false;
    if (this.#options.followsStore)
      return isPrivileged(need) && this.#tracker.readAgeMs > CONFIRMED_MS && !this.#isIrrevocable(caller);
    const { readAgeMs, hasReadFailed } = this.#tracker;
    // During an outage, every request would otherwise wait for a leader.
    if (hasReadFailed || isReadOnly(need)) return readAgeMs > OUTDATED_MS;
    return need.kind === 'manage' || readAgeMs > AUTH_CACHE_MS;
  }

  async settle(caller: Caller, needs?: readonly AccessRequirement[]): Promise<void> {
    if (needs !== undefined && !this.#requiresCredentials() && this.isRestricted(caller)) {
      await this.#options.protectedMode?.waitForGossip(caller);
      // The users make no difference to this caller, and reading them takes seconds during an outage.
      if (caller.token === undefined && this.isRestricted(caller)) return;
    }
    const isBrief = this.#tracker.hasReadFailed && needs?.every(({ kind }) => kind === 'manage') === true;
    await (isBrief ? settledWithin(this.#tracker.refresh(), OUTAGE_WAIT_MS) : this.#tracker.refresh());
    const view = this.#view;
    if (view !== undefined) await this.#credentials.checkPassword(caller, view);
  }

  userOf(caller: Caller): string | undefined {
    const credential = this.#credentialOf(caller);
    return credential?.kind === 'user' ? credential.user.name : undefined;
  }

  principalOf(caller: Caller): Principal {
    const principal = this.#resolvePrincipal(caller);
    // In an unsecured cluster, reading does not require a credential, so every caller has the read permission.
    return this.#options.isSecured || principal.rights.length > 0 ? principal : { ...principal, rights: ['read'] };
  }

  /** Returns the name in the caller's certificate if that alone grants full access. */
  #trustedUser({ identity }: Caller): string | undefined {
    const isTrusted = this.#options.trustsCertificates === true && this.#view?.isEnabled === false;
    return isTrusted && identity?.kind === 'user' ? identity.user : undefined;
  }

  #resolvePrincipal(caller: Caller): Principal {
    const trusted = this.#trustedUser(caller);
    if (trusted !== undefined)
      return { ...ANONYMOUS, user: trusted, shown: 'certificate', rights: ALL_PERMISSIONS, roles: [ROOT] };
    const credential = this.#credentialOf(caller);
    if (credential === undefined) return ANONYMOUS;
    const { shown, endsAt } = credential;
    if (credential.kind === 'node') {
      const { nodeId: node, role } = credential.identity;
      return { ...ANONYMOUS, node, shown, endsAt, rights: role === 'voter' ? ALL_PERMISSIONS : ['read'] };
    }
    const { management: rights, permissions } = this.#permissionsOf(credential.user);
    const { name: user, roles } = credential.user;
    return { user, node: undefined, shown, endsAt, rights, roles, permissions };
  }

  record(caller: Caller, method: string, refusal: Refusal | undefined, options?: RecordOptions): void {
    // Anyone on the network can cause these, so they must not displace the audit log and the event history.
    if (!this.#requiresCredentials() && this.isRestricted(caller)) {
      if (refusal?.kind === 'untrusted') this.#options.protectedMode?.log(caller, method);
      return;
    }
    const { user, node } = this.principalOf(caller);
    this.#options.audit?.add(caller, { user, node }, method, refusal, options);
  }

  audit(limit: number): readonly AuditRecord[] {
    return this.#options.audit?.read(limit) ?? [];
  }

  forStream(caller: Caller): Caller {
    // This grants nothing, because the returned caller is still checked against the confirmed users.
    return this.#credentials.longLived(caller, this.#view ?? this.#options.store.auth);
  }

  hash(password: string): Promise<string> {
    return this.#passwords.hash(password);
  }

  async logIn(name: string, password: string): Promise<string | undefined> {
    if (this.#options.signsLogins === false) throw new NotLeaderError(undefined);
    await this.#tracker.refresh();
    await whenBudgetAllows();
    const { state } = this.#tracker;
    if (state.kind === 'unknown') throw toAccessError(unverified(this.#tracker.failureCause));
    const user = state.view.users.find((one) => one.name === name);
    const isCorrect = await this.#passwords.verify(password, user?.passwordHash ?? '');
    if (!isCorrect || user === undefined) return undefined;
    this.#findingSigner ??= this.#currentSigner().finally(() => {
      this.#findingSigner = undefined;
    });
    const signer = await this.#findingSigner;
    await whenBudgetAllows();
    return signer.sign(user, this.#options.wall());
  }

  /** The confirmed users and roles, or undefined while they are unknown. */
  get #view(): AuthView | undefined {
    const { state } = this.#tracker;
    return state.kind === 'confirmed' ? state.view : undefined;
  }

  #requiresCredentials(): boolean {
    const { isSecured, store } = this.#options;
    return isSecured || (this.#view?.isEnabled ?? (this.#wasEnforced || store.auth.isEnabled));
  }

  /** A node that does not replicate the store is not notified when a token is revoked or a user is deleted. */
  #isCurrent(): boolean {
    return this.#options.followsStore || (!this.#tracker.hasReadFailed && this.#tracker.readAgeMs < AUTH_CACHE_MS);
  }

  #permissionsOf(user: AuthUser): UserPermissions {
    const view = this.#view;
    if (view === undefined) return new UserPermissions(user, { roles: [] });
    const rights = this.#permissions.getOrInsertComputed(user.name, () => new UserPermissions(user, view));
    return rights;
  }

  #onStateChange(): void {
    const { followsStore, store, memory } = this.#options;
    const view = this.#view;
    this.isEnforced = this.#requiresCredentials() || !followsStore || view === undefined;
    const isEnabled = view?.isEnabled ?? (this.#wasEnforced || store.auth.isEnabled);
    if (view === this.#cachedView && isEnabled === this.#wasEnforced) return;
    if (isEnabled !== this.#wasEnforced) memory?.remember(isEnabled);
    this.#wasEnforced = isEnabled;
    this.#cachedView = view;
    this.#permissions = new Map();
    this.#credentials.forget();
    for (const listener of this.#listeners) listener();
  }

  /** Returns a signer whose public key is in the store. */
  async #currentSigner(): Promise<TokenSigner> {
    const { store, wall, tokenMs } = this.#options;
    const now = wall();
    const present = this.#signer;
    const isKeyStored = this.#view?.loginKeys.some(({ publicKey }) => publicKey === present?.key.publicKey);
    if (present !== undefined && isKeyStored === true && !present.needsRotation(now)) return present;
    const signer = new TokenSigner(now, tokenMs);
    await changeAuth(store, { kind: 'addLoginKey', key: signer.key, now });
    this.#signer = signer;
    return signer;
  }
}

const UNREADY: Refusal = {
  kind: 'unready',
  reason: 'this node has not yet learned from a leader whether the cluster has users',
};

function unverified(cause: string): Refusal {
  const advice = "use another node, or connect directly with root's certificate or the node's own";
  return { kind: 'unverified', reason: `this node cannot check credentials, because ${cause}: ${advice}` };
}

/**
 * Returns the credential if it is valid whatever the cluster's state is: the node's own certificate, or one for `root`,
 * who cannot be deleted and needs access to find out why there is no leader. `unconfirmed` can only deny access.
 */
function irrevocableCredential(caller: Caller, unconfirmed: AuthView): Credential | undefined {
  const { identity, token, isOwn, isForwarded } = caller;
  // The node that has forwarded a call may have been removed.
  if (identity === undefined || token !== undefined || isForwarded === true) return undefined;
  const presented = { shown: 'certificate', endsAt: undefined } as const;
  if (identity.kind === 'node') return isOwn === true ? { ...presented, kind: 'node', identity } : undefined;
  const isReplaced = unconfirmed.users.some((user) => user.name === ROOT && !belongsToUser(identity, user));
  if (identity.user !== ROOT || isReplaced) return undefined;
  return { ...presented, kind: 'user', user: { name: ROOT, roles: [ROOT], passwordHash: '', since: 0 } };
}

/** Returns true for requests that need neither a permission to change anything, nor access to keys. */
function isReadOnly(need: AccessRequirement): boolean {
  return need.kind === 'known' || (need.kind === 'manage' && need.permission === 'read');
}

/**
 * Authorizes a request from another node. Nodes forward requests that they cannot serve themselves, after they have
 * authorized the original caller.
 */
function authorizeNode(
  { nodeId, role }: Extract<Identity, { kind: 'node' }>,
  need: AccessRequirement,
): Refusal | undefined {
  if (role === 'voter' || isReadOnly(need)) return undefined;
  const advice = 'to use a user certificate, connect to a voter';
  return {
    kind: 'forbidden',
    reason: `node ${nodeId} is not a voter, so it has read-only access to the cluster: ${advice}`,
  };
}

function describeAnonymous({ removed, untimely }: Caller, now: number): string {
  if (removed !== undefined) return removedText(removed);
  if (untimely === undefined) return NO_CREDENTIAL;
  return `${NO_CREDENTIAL}, and the presented certificate ${untimely} ${accordingToClock('the node', now)}`;
}

function describeAuthFailure(caller: Caller, view: AuthView, now: number): string {
  const { identity, token, removed } = caller;
  if (removed !== undefined) return removedText(removed);
  if (token !== undefined)
    return explainUnusableToken(token, view, now) ?? 'the token or password is invalid, expired or revoked';
  if (identity?.kind === 'user') return `the certificate's user ${identity.user} does not exist in this cluster`;
  return describeAnonymous(caller, now);
}

function describeMissingPermission(need: AccessRequirement): string {
  if (need.kind === 'manage')
    return `lacks the "${need.permission}" permission, which role ${MANAGEMENT_ROLES[need.permission]} grants`;
  return need.kind === 'writeKeys' ? 'may not write these keys' : 'may not read these keys';
}
