/** Defines how a non-member serves each management method. A missing row is a compile error. */
import type { Services } from '../../../api/management/methods.ts';

/**
 * - `local`: the method is about this node or gossip, or its handler forwards it to a named node.
 * - `forward`: another node serves the call.
 * - `store`: the handler reads keys or users over a peer link. The call is forwarded only if that link is not usable.
 * - `merge`: the response describes this node, and is completed with the cluster's state if that is available.
 */
export type Route = 'local' | 'forward' | 'store' | 'merge';

export const ROUTES: { readonly [Service in keyof Services]: Readonly<Record<keyof Services[Service], Route>> } = {
  'managepb.ClusterManagement': {
    GetStatus: 'merge',
    ListNodes: 'forward',
    AddNode: 'forward',
    RemoveNode: 'forward',
    StepDown: 'forward',
    ListShards: 'forward',
    FindEndpoint: 'local',
    ListEndpoints: 'local',
  },
  'clusterpb.ClusterLeaderService': {
    ConfirmShardMap: 'local',
  },
  'funk.v1.Node': {
    GetStatus: 'merge',
    ListMembers: 'merge',
    Watch: 'merge',
    GetShardMap: 'forward',
    LocateKey: 'forward',
    ReportLoad: 'forward',
    GetLoad: 'forward',
    GetShardDistribution: 'forward',
    PlanShards: 'forward',
    ConfigureShards: 'forward',
    AddNode: 'forward',
    RemoveNode: 'forward',
    StepDown: 'forward',
    TakeRestartPermit: 'forward',
    GiveRestartPermit: 'forward',
    Backup: 'forward',
    Owns: 'local',
    ListEndpoints: 'local',
    Drain: 'local',
    Undrain: 'local',
    Join: 'local',
    RoundTrip: 'local',
    SendEvent: 'local',
    ForceLeave: 'local',
    ManageKeys: 'local',
    Query: 'local',
  },
  'funk.v1.Kv': {
    Range: 'store',
    Put: 'store',
    Delete: 'store',
    Txn: 'store',
    OpenSession: 'store',
    CloseSession: 'store',
    Exchange: 'store',
  },
  'funk.v1.Security': {
    IssueCertificate: 'forward',
    ExchangeAuthority: 'forward',
    CreateToken: 'store',
    ListTokens: 'store',
    RevokeTokens: 'store',
    ListUsers: 'store',
    ChangeUser: 'store',
    ChangeRole: 'store',
    WhoAmI: 'forward',
    ReadAudit: 'local',
    FinishSecuring: 'local',
  },
  'funk.v1.Operations': {
    SetTiming: 'forward',
    Pause: 'forward',
    Resume: 'forward',
    ReadEvents: 'local',
    ListEntities: 'store',
    GetEntity: 'store',
    ListFailingAlarms: 'store',
    DeleteEntity: 'store',
    ListTaskSets: 'store',
    ListTasks: 'store',
    GetTask: 'store',
    RestartTask: 'store',
    PauseTask: 'store',
    ResumeTask: 'store',
    PutTask: 'store',
    UpdateTask: 'store',
    SetTaskState: 'store',
    ResetTask: 'store',
    DeleteTask: 'store',
    ReadLocalTasks: 'local',
    Reload: 'local',
  },
  'funk.v1.Ownership': {
    Own: 'local',
  },
};
