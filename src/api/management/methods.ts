/**
 * Defines the policy for every management method: who may call it, whether it changes anything, whether the console may
 * call it, and its timeout. The table is keyed by the generated service types, so a missing row is a compile error.
 */
import type { ClusterLeaderServiceDefinition } from '../../gen/clusterpb/ClusterLeaderService.ts';
import type { KvDefinition } from '../../gen/funk/v1/Kv.ts';
import type { NodeDefinition } from '../../gen/funk/v1/Node.ts';
import type { OperationsDefinition } from '../../gen/funk/v1/Operations.ts';
import type { OwnershipDefinition } from '../../gen/funk/v1/Ownership.ts';
import type { SecurityDefinition } from '../../gen/funk/v1/Security.ts';
import type { ClusterManagementDefinition } from '../../gen/managepb/ClusterManagement.ts';
import type { ManagementPermission } from '../../model/security/access.ts';

/** The generated type of each service, keyed by the service's full name. */
export interface Services {
  readonly 'managepb.ClusterManagement': ClusterManagementDefinition;
  readonly 'clusterpb.ClusterLeaderService': ClusterLeaderServiceDefinition;
  readonly 'funk.v1.Node': NodeDefinition;
  readonly 'funk.v1.Kv': KvDefinition;
  readonly 'funk.v1.Security': SecurityDefinition;
  readonly 'funk.v1.Operations': OperationsDefinition;
  readonly 'funk.v1.Ownership': OwnershipDefinition;
}

/**
 * The permission required to call a method. `known` allows any authenticated user or cluster node, and `anybody` also
 * allows unauthenticated callers.
 */
export type Permission = 'anybody' | 'known' | ManagementPermission;

export interface MethodPolicy {
  /** Calls that require `operate` or `admin` are written to the audit log. */
  readonly permission: Permission;
  /** Set if applications call the method all the time. Only denials are then written to the audit log. */
  readonly isRoutine?: true;
  /**
   * Whether the method changes anything. If so, the console does not offer it to read-only users, and unary calls that
   * require `operate` or `admin` are recorded in the event history.
   */
  readonly mutates: boolean;
  /**
   * Where the console may call the method: only on the node that serves the page, or on any node. If omitted, the
   * console may not call it.
   */
  readonly console?: 'own-node' | 'any-node';
  /** The timeout for a unary method. Streams have no timeout. Default: {@link DEFAULT_TIMEOUT_MS}. */
  readonly timeoutMs?: number;
}

export type MethodTable<Of = Services> = {
  readonly [Service in keyof Of]: { readonly [Method in keyof Of[Service]]: MethodPolicy };
};

/**
 * The default timeout is shorter than the 10 s used by the command-line tools, so that they receive the reason for a
 * failure before they time out.
 */
const DEFAULT_TIMEOUT_MS = 9_000;

export const METHODS: MethodTable = {
  'managepb.ClusterManagement': {
    GetStatus: { permission: 'read', mutates: false },
    ListNodes: { permission: 'read', mutates: false },
    AddNode: { permission: 'admin', mutates: true },
    RemoveNode: { permission: 'admin', mutates: true },
    StepDown: { permission: 'operate', mutates: true },
    ListShards: { permission: 'read', mutates: false },
    FindEndpoint: { permission: 'read', mutates: false },
    ListEndpoints: { permission: 'read', mutates: false },
  },
  'clusterpb.ClusterLeaderService': {
    ConfirmShardMap: { permission: 'operate', mutates: true },
  },
  'funk.v1.Node': {
    Owns: { permission: 'read', mutates: false },
    // The console compares what different nodes report about themselves and about each other.
    GetStatus: { permission: 'read', mutates: false, console: 'any-node' },
    ListMembers: { permission: 'read', mutates: false, console: 'any-node' },
    ListEndpoints: { permission: 'read', mutates: false },
    GetShardMap: { permission: 'read', mutates: false },
    LocateKey: { permission: 'read', mutates: false },
    // A report changes no state, but it influences where shards go.
    ReportLoad: { permission: 'operate', mutates: false, isRoutine: true },
    GetLoad: { permission: 'read', mutates: false, console: 'own-node' },
    GetShardDistribution: { permission: 'read', mutates: false },
    PlanShards: { permission: 'read', mutates: false, console: 'own-node' },
    ConfigureShards: { permission: 'operate', mutates: true, console: 'own-node' },
    AddNode: { permission: 'admin', mutates: true, console: 'own-node' },
    RemoveNode: { permission: 'admin', mutates: true, console: 'own-node' },
    StepDown: { permission: 'operate', mutates: true, console: 'own-node' },
    // The application may need minutes to finish its requests. The caller's own deadline is usually shorter.
    Drain: { permission: 'operate', mutates: true, console: 'own-node', timeoutMs: 300_000 },
    Undrain: { permission: 'operate', mutates: true, console: 'own-node' },
    TakeRestartPermit: { permission: 'operate', mutates: true, console: 'own-node' },
    GiveRestartPermit: { permission: 'operate', mutates: true, console: 'own-node' },
    Join: { permission: 'operate', mutates: true },
    RoundTrip: { permission: 'read', mutates: false, console: 'own-node' },
    SendEvent: { permission: 'operate', mutates: true },
    ForceLeave: { permission: 'operate', mutates: true, console: 'own-node' },
    // Members respond within the timeout of a Serf query, which is 13 s for 1,000 members in the slowest profile.
    ManageKeys: { permission: 'admin', mutates: true, timeoutMs: 60_000 },
    Watch: { permission: 'read', mutates: false },
    // A query runs the event handlers of other members.
    Query: { permission: 'operate', mutates: true },
    // A backup contains all keys and values.
    Backup: { permission: 'admin', mutates: false },
  },
  // `guarded-kv.ts` also checks each request against the caller's permissions for its keys.
  'funk.v1.Kv': {
    Range: { permission: 'known', mutates: false, console: 'own-node' },
    Put: { permission: 'known', mutates: true },
    Delete: { permission: 'known', mutates: true },
    // The console releases locks and changes dead letters in transactions. `operator-writes.ts` audits those.
    Txn: { permission: 'known', mutates: true, console: 'own-node' },
    OpenSession: { permission: 'known', mutates: true },
    CloseSession: { permission: 'known', mutates: true },
    Exchange: { permission: 'known', mutates: true },
  },
  'funk.v1.Security': {
    // The handler verifies the token or certificate itself.
    IssueCertificate: { permission: 'anybody', mutates: true },
    WhoAmI: { permission: 'anybody', mutates: false },
    CreateToken: { permission: 'admin', mutates: true },
    ListTokens: { permission: 'admin', mutates: false, console: 'own-node' },
    RevokeTokens: { permission: 'admin', mutates: true, console: 'own-node' },
    ExchangeAuthority: { permission: 'admin', mutates: true },
    ReadAudit: { permission: 'admin', mutates: false, console: 'own-node' },
    FinishSecuring: { permission: 'admin', mutates: true, timeoutMs: 300_000 },
    ListUsers: { permission: 'admin', mutates: false, console: 'own-node' },
    ChangeUser: { permission: 'admin', mutates: true },
    ChangeRole: { permission: 'admin', mutates: true },
  },
  'funk.v1.Operations': {
    ReadEvents: { permission: 'read', mutates: false },
    // The handlers also check the caller's permissions for the entities' keys.
    ListEntities: { permission: 'known', mutates: false },
    GetEntity: { permission: 'known', mutates: false },
    ListFailingAlarms: { permission: 'known', mutates: false },
    DeleteEntity: { permission: 'operate', mutates: true },
    // The handlers also check the caller's permissions for the set's keys.
    ListTaskSets: { permission: 'known', mutates: false, console: 'own-node' },
    ListTasks: { permission: 'known', mutates: false, console: 'own-node' },
    GetTask: { permission: 'known', mutates: false, console: 'own-node' },
    ReadLocalTasks: { permission: 'known', mutates: false },
    RestartTask: { permission: 'operate', mutates: true, console: 'own-node' },
    // A pause waits for up to 30 s until the runs have returned.
    PauseTask: { permission: 'operate', mutates: true, console: 'own-node', timeoutMs: 45_000 },
    ResumeTask: { permission: 'operate', mutates: true, console: 'own-node' },
    PutTask: { permission: 'operate', mutates: true, console: 'own-node' },
    UpdateTask: { permission: 'operate', mutates: true, console: 'own-node' },
    SetTaskState: { permission: 'operate', mutates: true, console: 'own-node' },
    ResetTask: { permission: 'operate', mutates: true, console: 'own-node' },
    DeleteTask: { permission: 'operate', mutates: true, console: 'own-node' },
    Reload: { permission: 'operate', mutates: true },
    SetTiming: { permission: 'operate', mutates: true },
    Pause: { permission: 'operate', mutates: true, console: 'own-node' },
    Resume: { permission: 'operate', mutates: true, console: 'own-node' },
  },
  'funk.v1.Ownership': {
    Own: { permission: 'operate', mutates: true },
  },
};

const POLICIES: ReadonlyMap<string, MethodPolicy> = indexByMethod(METHODS);

/** Flattens a table that is nested by service and method into a map with keys of the form `package.Service/Method`. */
export function indexByMethod<Row>(table: Readonly<Record<string, Readonly<Record<string, Row>>>>): Map<string, Row> {
  return new Map(
    Object.entries(table).flatMap(([service, rows]) =>
      Object.entries(rows).map(([method, row]) => [`${service}/${method}`, row] as const),
    ),
  );
}

/** Looks up the policy for `package.Service/Method`. The name may come from an untrusted caller. */
export function findPolicy(method: string): MethodPolicy | undefined {
  return POLICIES.get(method);
}

export function methodTimeoutMs(method: string): number {
  return findPolicy(method)?.timeoutMs ?? DEFAULT_TIMEOUT_MS;
}
