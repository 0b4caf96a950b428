/** The authorization interface that servers consult before they execute a caller's request. */
import type { Caller, AccessRequirement, Peer, Refusal, Principal } from '../../model/security/access.ts';
import type { NodeId } from '../../model/ids.ts';

export interface AccessControl {
  /**
   * True if credentials are required, or if this is not yet known. If false, every caller that is not restricted has
   * full access.
   */
  readonly isEnforced: boolean;
  /** Returns true if protected mode applies to the peer, because the node is unsecured and does not trust its address. */
  isRestricted(peer: Peer): boolean;
  /**
   * Returns the reason for denying the request, or undefined if it is allowed. It decides synchronously, based on this
   * node's copy of the users and roles. See {@link decide}.
   */
  refusal(caller: Caller, need: AccessRequirement): Refusal | undefined;
  /**
   * Fetches the cluster's latest users and roles and verifies the caller's password. It is called after a request has
   * been denied, never rejects, and takes at most a few seconds.
   */
  settle(caller: Caller, needs?: readonly AccessRequirement[]): Promise<void>;
  /**
   * Returns the user that the caller is authenticated as, or undefined if the caller is unauthenticated or is a node.
   */
  userOf(caller: Caller): string | undefined;
  principalOf(caller: Caller): Principal;
  /**
   * Writes a record to the audit log. `method` has the form `service/method`, and `refusal` is undefined if the request
   * was allowed.
   */
  record(caller: Caller, method: string, refusal: Refusal | undefined, options?: RecordOptions): void;
  /** Returns true if the cached users are too old to allow this request without calling `settle` first. */
  isOutdated?(caller: Caller, need: AccessRequirement): boolean;
  /** Returns the most recent records, oldest first. */
  audit(limit: number): readonly AuditRecord[];
  /**
   * Returns a caller for a long-lived stream. This caller remains authenticated after its token expires, as long as the
   * user exists and the password has not changed.
   */
  forStream(caller: Caller): Caller;
  /**
   * Hashes a password for storage, or rejects with BusyError. This function is undefined if passwords are not
   * supported.
   */
  readonly hash?: (password: string) => Promise<string>;
  /**
   * Registers a listener that is called when permissions may have changed, so that open streams can be reauthorized.
   * Returns a function that removes the listener.
   */
  onChange(listener: () => void): () => void;
}

export interface RecordOptions {
  /** Whether a caller may make thousands of these requests, so that only a few of them are recorded. */
  readonly isBulk?: boolean;
  /** The applied log index from before the request, if the request is recorded after it has been executed. */
  readonly logIndex?: number;
}

/** An entry in the audit log. It does not include the content of the request. */
export interface AuditRecord {
  /** The time of the request, in Unix milliseconds. */
  readonly at: number;
  readonly address: string;
  readonly user: string | undefined;
  readonly node: NodeId | undefined;
  readonly method: string;
  /** `allowed`, or the reason why the request was denied. */
  readonly outcome: string;
  /** The last log index that the node had applied at the time. Any changes made by the request have higher indexes. */
  readonly logIndex: number;
}

/** Password authentication for users. */
export interface Logins {
  /** Hashes a password for storage. May reject with BusyError. */
  hash(password: string): Promise<string>;
  /**
   * Resolves with a token that every node in the cluster accepts, or with undefined if the name or password is wrong.
   * Rejects with BusyError, with the store's errors, or with NotLeaderError if only the leader can issue tokens.
   */
  logIn(user: string, password: string): Promise<string | undefined>;
}

export const ANONYMOUS: Principal = {
  user: undefined,
  node: undefined,
  shown: 'none',
  endsAt: undefined,
  rights: [],
  roles: [],
  permissions: [],
};

/** An implementation of `AccessControl` that allows every request. */
export const OPEN_ACCESS: AccessControl = {
  isEnforced: false,
  isRestricted: () => false,
  refusal: () => undefined,
  settle: () => Promise.resolve(),
  userOf: () => undefined,
  principalOf: () => ANONYMOUS,
  record: () => undefined,
  audit: () => [],
  forStream: (caller) => caller,
  onChange: () => () => undefined,
};

/** Returns false if the peer has full access, so that a server can skip the checks. */
export function needsChecks(access: AccessControl, peer: Peer): boolean {
  return access.isEnforced || access.isRestricted(peer);
}

/** Returns true for the `operate` and `admin` permissions. */
export function isPrivileged(need: AccessRequirement): boolean {
  return need.kind === 'manage' && need.permission !== 'read';
}

/** Checks several requirements, and returns the refusal for the first one that is not met. */
export function firstRefusal(
  access: AccessControl,
  caller: Caller,
  needs: readonly AccessRequirement[],
): Refusal | undefined {
  for (const need of needs) {
    const refusal = access.refusal(caller, need);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

/** Returns true if {@link decide} would allow a request without waiting for anything. */
export function isAllowedNow(access: AccessControl, caller: Caller, needs: readonly AccessRequirement[]): boolean {
  const isOutdated = needs.some((need) => access.isOutdated?.(caller, need));
  return !isOutdated && firstRefusal(access, caller, needs) === undefined;
}

/**
 * Authorizes a request against the cluster's latest state. Before denying it, this function takes into account any
 * user, permission or token that was just added through another node.
 */
export async function decide(
  access: AccessControl,
  caller: Caller,
  needs: readonly AccessRequirement[],
): Promise<Refusal | undefined> {
  if (isAllowedNow(access, caller, needs)) return undefined;
  await access.settle(caller, needs);
  return firstRefusal(access, caller, needs);
}
