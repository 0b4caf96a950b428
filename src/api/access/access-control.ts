/** What servers ask before they do what a caller wants. */
import type { Caller, Need, Refusal, Standing } from '../../model/access.ts';
import type { NodeId } from '../../model/ids.ts';

export interface AccessControl {
  /** Callers need rights, or it is not known yet whether they do. False: everybody may do everything. */
  readonly isEnforced: boolean;
  /** Undefined: the caller may do it. Answers at once, from users and roles as this node has them: see {@link decide}. */
  refusal(caller: Caller, need: Need): Refusal | undefined;
  /** After a refusal: learns the newest users and roles of the cluster, and checks the password of the caller. Never rejects, and takes some seconds at most. */
  settle(caller: Caller): Promise<void>;
  /** The user that counts for the caller; undefined if there is none, also for a node. */
  userOf(caller: Caller): string | undefined;
  standingOf(caller: Caller): Standing;
  /** For the audit log. `method`: `service/method`; undefined for `refusal`: it was allowed. */
  record(caller: Caller, method: string, refusal: Refusal | undefined): void;
  /** The newest records, the oldest first. */
  audit(limit: number): readonly AuditRecord[];
  /** For a stream: the caller as it stays known when its token ends, while the user is there and has the same password. */
  lasting(caller: Caller): Caller;
  /** A password as the store keeps it; undefined where there are none. Rejects with BusyError. */
  readonly hash?: (password: string) => Promise<string>;
  /** Called when rights may have changed: open streams check theirs again. Returns the function that ends this. */
  onChange(listener: () => void): () => void;
}

/** Without the content of requests. */
export interface AuditRecord {
  /** In milliseconds since 1970. */
  readonly at: number;
  readonly address: string;
  readonly user: string | undefined;
  readonly node: NodeId | undefined;
  readonly method: string;
  /** `allowed`, or the reason of the refusal. */
  readonly outcome: string;
  /** How far the node had applied the log: what the request has changed comes after it. */
  readonly logIndex: number;
}

/** For users with a password. */
export interface Logins {
  /** The password as the store keeps it. Rejects with BusyError. */
  hash(password: string): Promise<string>;
  /** A token, which every node of the cluster takes; undefined for a wrong name or password. Rejects with BusyError, with what the store refuses, and with NotLeaderError where only the leader gives tokens. */
  logIn(user: string, password: string): Promise<string | undefined>;
}

export const NOBODY: Standing = {
  user: undefined,
  node: undefined,
  shown: 'none',
  endsAt: undefined,
  rights: [],
  roles: [],
  permissions: [],
};

/** Everybody may do everything. */
export const OPEN_ACCESS: AccessControl = {
  isEnforced: false,
  refusal: () => undefined,
  settle: () => Promise.resolve(),
  userOf: () => undefined,
  standingOf: () => NOBODY,
  record: () => undefined,
  audit: () => [],
  lasting: (caller) => caller,
  onChange: () => () => undefined,
};

/** Of several needs, the first that is refused. */
export function refusalOf(access: AccessControl, caller: Caller, needs: readonly Need[]): Refusal | undefined {
  for (const need of needs) {
    const refusal = access.refusal(caller, need);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

/** Refuses only what the whole cluster refuses: a user, right or token that another node was told of a moment ago counts here. */
export async function decide(
  access: AccessControl,
  caller: Caller,
  needs: readonly Need[],
): Promise<Refusal | undefined> {
  if (refusalOf(access, caller, needs) === undefined) return undefined;
  await access.settle(caller);
  return refusalOf(access, caller, needs);
}
