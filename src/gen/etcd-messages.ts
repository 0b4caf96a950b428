// Generated from proto/etcd by `npm run gen`.

export type AuthEnableRequest = Record<string, never>;

export interface AuthEnableResponse {
  readonly header?: ResponseHeader | undefined;
}

export type AuthDisableRequest = Record<string, never>;

export interface AuthDisableResponse {
  readonly header?: ResponseHeader | undefined;
}

export type AuthStatusRequest = Record<string, never>;

export interface AuthStatusResponse {
  readonly header?: ResponseHeader | undefined;
  readonly enabled: boolean;
  readonly authRevision: number;
}

export interface AuthenticateRequest {
  readonly name: string;
  readonly password: string;
}

export interface AuthenticateResponse {
  readonly header?: ResponseHeader | undefined;
  readonly token: string;
}

export interface AuthUserAddRequest {
  readonly name: string;
  readonly password: string;
  readonly options?: UserAddOptions | undefined;
  readonly hashedPassword: string;
}

export interface AuthUserAddResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface AuthUserGetRequest {
  readonly name: string;
}

export interface AuthUserGetResponse {
  readonly header?: ResponseHeader | undefined;
  readonly roles: readonly string[];
}

export type AuthUserListRequest = Record<string, never>;

export interface AuthUserListResponse {
  readonly header?: ResponseHeader | undefined;
  readonly users: readonly string[];
}

export interface AuthUserDeleteRequest {
  readonly name: string;
}

export interface AuthUserDeleteResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface AuthUserChangePasswordRequest {
  readonly name: string;
  readonly password: string;
  readonly hashedPassword: string;
}

export interface AuthUserChangePasswordResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface AuthUserGrantRoleRequest {
  readonly user: string;
  readonly role: string;
}

export interface AuthUserGrantRoleResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface AuthUserRevokeRoleRequest {
  readonly name: string;
  readonly role: string;
}

export interface AuthUserRevokeRoleResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface AuthRoleAddRequest {
  readonly name: string;
}

export interface AuthRoleAddResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface AuthRoleGetRequest {
  readonly role: string;
}

export interface AuthRoleGetResponse {
  readonly header?: ResponseHeader | undefined;
  readonly perm: readonly Permission[];
}

export type AuthRoleListRequest = Record<string, never>;

export interface AuthRoleListResponse {
  readonly header?: ResponseHeader | undefined;
  readonly roles: readonly string[];
}

export interface AuthRoleDeleteRequest {
  readonly role: string;
}

export interface AuthRoleDeleteResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface AuthRoleGrantPermissionRequest {
  readonly name: string;
  readonly perm?: Permission | undefined;
}

export interface AuthRoleGrantPermissionResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface AuthRoleRevokePermissionRequest {
  readonly role: string;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface AuthRoleRevokePermissionResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface ResponseHeader {
  readonly clusterId: string;
  readonly memberId: string;
  readonly revision: number;
  readonly raftTerm: number;
}

export interface RangeRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly limit: number;
  readonly revision: number;
  readonly sortOrder: 'NONE' | 'ASCEND' | 'DESCEND';
  readonly sortTarget: 'KEY' | 'VERSION' | 'CREATE' | 'MOD' | 'VALUE';
  readonly serializable: boolean;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

export interface RangeResponse {
  readonly header?: ResponseHeader | undefined;
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

export interface PutRequest {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: string;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

export interface PutResponse {
  readonly header?: ResponseHeader | undefined;
  readonly prevKv?: KeyValue | undefined;
}

export interface DeleteRangeRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly prevKv: boolean;
}

export interface DeleteRangeResponse {
  readonly header?: ResponseHeader | undefined;
  readonly deleted: number;
  readonly prevKvs: readonly KeyValue[];
}

export interface RequestOp {
  readonly requestRange?: RangeRequest | undefined;
  readonly requestPut?: PutRequest | undefined;
  readonly requestDeleteRange?: DeleteRangeRequest | undefined;
  readonly requestTxn?: TxnRequest | undefined;
}

export interface ResponseOp {
  readonly responseRange?: RangeResponse | undefined;
  readonly responsePut?: PutResponse | undefined;
  readonly responseDeleteRange?: DeleteRangeResponse | undefined;
  readonly responseTxn?: TxnResponse | undefined;
}

export interface Compare {
  readonly result: 'EQUAL' | 'GREATER' | 'LESS' | 'NOT_EQUAL';
  readonly target: 'VERSION' | 'CREATE' | 'MOD' | 'VALUE' | 'LEASE';
  readonly key: Uint8Array;
  readonly version?: number | undefined;
  readonly createRevision?: number | undefined;
  readonly modRevision?: number | undefined;
  readonly value?: Uint8Array | undefined;
  readonly lease?: string | undefined;
  readonly rangeEnd: Uint8Array;
}

export interface TxnRequest {
  readonly compare: readonly Compare[];
  readonly success: readonly RequestOp[];
  readonly failure: readonly RequestOp[];
}

export interface TxnResponse {
  readonly header?: ResponseHeader | undefined;
  readonly succeeded: boolean;
  readonly responses: readonly ResponseOp[];
}

export interface CompactionRequest {
  readonly revision: number;
  readonly physical: boolean;
}

export interface CompactionResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface WatchRequest {
  readonly createRequest?: WatchCreateRequest | undefined;
  readonly cancelRequest?: WatchCancelRequest | undefined;
  readonly progressRequest?: WatchProgressRequest | undefined;
}

export interface WatchCreateRequest {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly startRevision: number;
  readonly progressNotify: boolean;
  readonly filters: readonly ('NOPUT' | 'NODELETE')[];
  readonly prevKv: boolean;
  readonly watchId: string;
  readonly fragment: boolean;
}

export interface WatchCancelRequest {
  readonly watchId: string;
}

export type WatchProgressRequest = Record<string, never>;

export interface WatchResponse {
  readonly header?: ResponseHeader | undefined;
  readonly watchId: string;
  readonly created: boolean;
  readonly canceled: boolean;
  readonly compactRevision: number;
  readonly cancelReason: string;
  readonly fragment: boolean;
  readonly events: readonly Event[];
}

export interface LeaseGrantRequest {
  readonly TTL: number;
  readonly ID: string;
}

export interface LeaseGrantResponse {
  readonly header?: ResponseHeader | undefined;
  readonly ID: string;
  readonly TTL: number;
  readonly error: string;
}

export interface LeaseRevokeRequest {
  readonly ID: string;
}

export interface LeaseRevokeResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface LeaseKeepAliveRequest {
  readonly ID: string;
}

export interface LeaseKeepAliveResponse {
  readonly header?: ResponseHeader | undefined;
  readonly ID: string;
  readonly TTL: number;
}

export interface LeaseTimeToLiveRequest {
  readonly ID: string;
  readonly keys: boolean;
}

export interface LeaseTimeToLiveResponse {
  readonly header?: ResponseHeader | undefined;
  readonly ID: string;
  readonly TTL: number;
  readonly grantedTTL: number;
  readonly keys: readonly Uint8Array[];
}

export type LeaseLeasesRequest = Record<string, never>;

export interface LeaseStatus {
  readonly ID: string;
}

export interface LeaseLeasesResponse {
  readonly header?: ResponseHeader | undefined;
  readonly leases: readonly LeaseStatus[];
}

export interface Member {
  readonly ID: string;
  readonly name: string;
  readonly peerURLs: readonly string[];
  readonly clientURLs: readonly string[];
  readonly isLearner: boolean;
}

export interface MemberAddRequest {
  readonly peerURLs: readonly string[];
  readonly isLearner: boolean;
}

export interface MemberAddResponse {
  readonly header?: ResponseHeader | undefined;
  readonly member?: Member | undefined;
  readonly members: readonly Member[];
}

export interface MemberRemoveRequest {
  readonly ID: string;
}

export interface MemberRemoveResponse {
  readonly header?: ResponseHeader | undefined;
  readonly members: readonly Member[];
}

export interface MemberUpdateRequest {
  readonly ID: string;
  readonly peerURLs: readonly string[];
}

export interface MemberUpdateResponse {
  readonly header?: ResponseHeader | undefined;
  readonly members: readonly Member[];
}

export interface MemberListRequest {
  readonly linearizable: boolean;
}

export interface MemberListResponse {
  readonly header?: ResponseHeader | undefined;
  readonly members: readonly Member[];
}

export interface MemberPromoteRequest {
  readonly ID: string;
}

export interface MemberPromoteResponse {
  readonly header?: ResponseHeader | undefined;
  readonly members: readonly Member[];
}

export interface AlarmRequest {
  readonly action: 'GET' | 'ACTIVATE' | 'DEACTIVATE';
  readonly memberID: string;
  readonly alarm: 'NONE' | 'NOSPACE' | 'CORRUPT';
}

export interface AlarmMember {
  readonly memberID: string;
  readonly alarm: 'NONE' | 'NOSPACE' | 'CORRUPT';
}

export interface AlarmResponse {
  readonly header?: ResponseHeader | undefined;
  readonly alarms: readonly AlarmMember[];
}

export type StatusRequest = Record<string, never>;

export interface StatusResponse {
  readonly header?: ResponseHeader | undefined;
  readonly version: string;
  readonly dbSize: number;
  readonly leader: string;
  readonly raftIndex: number;
  readonly raftTerm: number;
  readonly raftAppliedIndex: number;
  readonly errors: readonly string[];
  readonly dbSizeInUse: number;
  readonly isLearner: boolean;
}

export type DefragmentRequest = Record<string, never>;

export interface DefragmentResponse {
  readonly header?: ResponseHeader | undefined;
}

export type HashRequest = Record<string, never>;

export interface HashResponse {
  readonly header?: ResponseHeader | undefined;
  readonly hash: number;
}

export interface HashKVRequest {
  readonly revision: number;
}

export interface HashKVResponse {
  readonly header?: ResponseHeader | undefined;
  readonly hash: number;
  readonly compactRevision: number;
}

export type SnapshotRequest = Record<string, never>;

export interface SnapshotResponse {
  readonly header?: ResponseHeader | undefined;
  readonly remainingBytes: number;
  readonly blob: Uint8Array;
}

export interface MoveLeaderRequest {
  readonly targetID: string;
}

export interface MoveLeaderResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface DowngradeRequest {
  readonly action: 'VALIDATE' | 'ENABLE' | 'CANCEL';
  readonly version: string;
}

export interface DowngradeResponse {
  readonly header?: ResponseHeader | undefined;
  readonly version: string;
}

export interface UserAddOptions {
  readonly noPassword: boolean;
}

export interface Permission {
  readonly permType: 'READ' | 'WRITE' | 'READWRITE';
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface KeyValue {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly value: Uint8Array;
  readonly lease: string;
}

export interface Event {
  readonly type: 'PUT' | 'DELETE';
  readonly kv?: KeyValue | undefined;
  readonly prevKv?: KeyValue | undefined;
}

export interface CampaignRequest {
  readonly name: Uint8Array;
  readonly lease: string;
  readonly value: Uint8Array;
}

export interface CampaignResponse {
  readonly header?: ResponseHeader | undefined;
  readonly leader?: LeaderKey | undefined;
}

export interface LeaderKey {
  readonly name: Uint8Array;
  readonly key: Uint8Array;
  readonly rev: number;
  readonly lease: string;
}

export interface LeaderRequest {
  readonly name: Uint8Array;
}

export interface LeaderResponse {
  readonly header?: ResponseHeader | undefined;
  readonly kv?: KeyValue | undefined;
}

export interface ResignRequest {
  readonly leader?: LeaderKey | undefined;
}

export interface ResignResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface ProclaimRequest {
  readonly leader?: LeaderKey | undefined;
  readonly value: Uint8Array;
}

export interface ProclaimResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface LockRequest {
  readonly name: Uint8Array;
  readonly lease: string;
}

export interface LockResponse {
  readonly header?: ResponseHeader | undefined;
  readonly key: Uint8Array;
}

export interface UnlockRequest {
  readonly key: Uint8Array;
}

export interface UnlockResponse {
  readonly header?: ResponseHeader | undefined;
}

export interface Messages {
  readonly 'etcdserverpb.AuthEnableRequest': AuthEnableRequest;
  readonly 'etcdserverpb.AuthEnableResponse': AuthEnableResponse;
  readonly 'etcdserverpb.AuthDisableRequest': AuthDisableRequest;
  readonly 'etcdserverpb.AuthDisableResponse': AuthDisableResponse;
  readonly 'etcdserverpb.AuthStatusRequest': AuthStatusRequest;
  readonly 'etcdserverpb.AuthStatusResponse': AuthStatusResponse;
  readonly 'etcdserverpb.AuthenticateRequest': AuthenticateRequest;
  readonly 'etcdserverpb.AuthenticateResponse': AuthenticateResponse;
  readonly 'etcdserverpb.AuthUserAddRequest': AuthUserAddRequest;
  readonly 'etcdserverpb.AuthUserAddResponse': AuthUserAddResponse;
  readonly 'etcdserverpb.AuthUserGetRequest': AuthUserGetRequest;
  readonly 'etcdserverpb.AuthUserGetResponse': AuthUserGetResponse;
  readonly 'etcdserverpb.AuthUserListRequest': AuthUserListRequest;
  readonly 'etcdserverpb.AuthUserListResponse': AuthUserListResponse;
  readonly 'etcdserverpb.AuthUserDeleteRequest': AuthUserDeleteRequest;
  readonly 'etcdserverpb.AuthUserDeleteResponse': AuthUserDeleteResponse;
  readonly 'etcdserverpb.AuthUserChangePasswordRequest': AuthUserChangePasswordRequest;
  readonly 'etcdserverpb.AuthUserChangePasswordResponse': AuthUserChangePasswordResponse;
  readonly 'etcdserverpb.AuthUserGrantRoleRequest': AuthUserGrantRoleRequest;
  readonly 'etcdserverpb.AuthUserGrantRoleResponse': AuthUserGrantRoleResponse;
  readonly 'etcdserverpb.AuthUserRevokeRoleRequest': AuthUserRevokeRoleRequest;
  readonly 'etcdserverpb.AuthUserRevokeRoleResponse': AuthUserRevokeRoleResponse;
  readonly 'etcdserverpb.AuthRoleAddRequest': AuthRoleAddRequest;
  readonly 'etcdserverpb.AuthRoleAddResponse': AuthRoleAddResponse;
  readonly 'etcdserverpb.AuthRoleGetRequest': AuthRoleGetRequest;
  readonly 'etcdserverpb.AuthRoleGetResponse': AuthRoleGetResponse;
  readonly 'etcdserverpb.AuthRoleListRequest': AuthRoleListRequest;
  readonly 'etcdserverpb.AuthRoleListResponse': AuthRoleListResponse;
  readonly 'etcdserverpb.AuthRoleDeleteRequest': AuthRoleDeleteRequest;
  readonly 'etcdserverpb.AuthRoleDeleteResponse': AuthRoleDeleteResponse;
  readonly 'etcdserverpb.AuthRoleGrantPermissionRequest': AuthRoleGrantPermissionRequest;
  readonly 'etcdserverpb.AuthRoleGrantPermissionResponse': AuthRoleGrantPermissionResponse;
  readonly 'etcdserverpb.AuthRoleRevokePermissionRequest': AuthRoleRevokePermissionRequest;
  readonly 'etcdserverpb.AuthRoleRevokePermissionResponse': AuthRoleRevokePermissionResponse;
  readonly 'etcdserverpb.ResponseHeader': ResponseHeader;
  readonly 'etcdserverpb.RangeRequest': RangeRequest;
  readonly 'etcdserverpb.RangeResponse': RangeResponse;
  readonly 'etcdserverpb.PutRequest': PutRequest;
  readonly 'etcdserverpb.PutResponse': PutResponse;
  readonly 'etcdserverpb.DeleteRangeRequest': DeleteRangeRequest;
  readonly 'etcdserverpb.DeleteRangeResponse': DeleteRangeResponse;
  readonly 'etcdserverpb.RequestOp': RequestOp;
  readonly 'etcdserverpb.ResponseOp': ResponseOp;
  readonly 'etcdserverpb.Compare': Compare;
  readonly 'etcdserverpb.TxnRequest': TxnRequest;
  readonly 'etcdserverpb.TxnResponse': TxnResponse;
  readonly 'etcdserverpb.CompactionRequest': CompactionRequest;
  readonly 'etcdserverpb.CompactionResponse': CompactionResponse;
  readonly 'etcdserverpb.WatchRequest': WatchRequest;
  readonly 'etcdserverpb.WatchCreateRequest': WatchCreateRequest;
  readonly 'etcdserverpb.WatchCancelRequest': WatchCancelRequest;
  readonly 'etcdserverpb.WatchProgressRequest': WatchProgressRequest;
  readonly 'etcdserverpb.WatchResponse': WatchResponse;
  readonly 'etcdserverpb.LeaseGrantRequest': LeaseGrantRequest;
  readonly 'etcdserverpb.LeaseGrantResponse': LeaseGrantResponse;
  readonly 'etcdserverpb.LeaseRevokeRequest': LeaseRevokeRequest;
  readonly 'etcdserverpb.LeaseRevokeResponse': LeaseRevokeResponse;
  readonly 'etcdserverpb.LeaseKeepAliveRequest': LeaseKeepAliveRequest;
  readonly 'etcdserverpb.LeaseKeepAliveResponse': LeaseKeepAliveResponse;
  readonly 'etcdserverpb.LeaseTimeToLiveRequest': LeaseTimeToLiveRequest;
  readonly 'etcdserverpb.LeaseTimeToLiveResponse': LeaseTimeToLiveResponse;
  readonly 'etcdserverpb.LeaseLeasesRequest': LeaseLeasesRequest;
  readonly 'etcdserverpb.LeaseStatus': LeaseStatus;
  readonly 'etcdserverpb.LeaseLeasesResponse': LeaseLeasesResponse;
  readonly 'etcdserverpb.Member': Member;
  readonly 'etcdserverpb.MemberAddRequest': MemberAddRequest;
  readonly 'etcdserverpb.MemberAddResponse': MemberAddResponse;
  readonly 'etcdserverpb.MemberRemoveRequest': MemberRemoveRequest;
  readonly 'etcdserverpb.MemberRemoveResponse': MemberRemoveResponse;
  readonly 'etcdserverpb.MemberUpdateRequest': MemberUpdateRequest;
  readonly 'etcdserverpb.MemberUpdateResponse': MemberUpdateResponse;
  readonly 'etcdserverpb.MemberListRequest': MemberListRequest;
  readonly 'etcdserverpb.MemberListResponse': MemberListResponse;
  readonly 'etcdserverpb.MemberPromoteRequest': MemberPromoteRequest;
  readonly 'etcdserverpb.MemberPromoteResponse': MemberPromoteResponse;
  readonly 'etcdserverpb.AlarmRequest': AlarmRequest;
  readonly 'etcdserverpb.AlarmMember': AlarmMember;
  readonly 'etcdserverpb.AlarmResponse': AlarmResponse;
  readonly 'etcdserverpb.StatusRequest': StatusRequest;
  readonly 'etcdserverpb.StatusResponse': StatusResponse;
  readonly 'etcdserverpb.DefragmentRequest': DefragmentRequest;
  readonly 'etcdserverpb.DefragmentResponse': DefragmentResponse;
  readonly 'etcdserverpb.HashRequest': HashRequest;
  readonly 'etcdserverpb.HashResponse': HashResponse;
  readonly 'etcdserverpb.HashKVRequest': HashKVRequest;
  readonly 'etcdserverpb.HashKVResponse': HashKVResponse;
  readonly 'etcdserverpb.SnapshotRequest': SnapshotRequest;
  readonly 'etcdserverpb.SnapshotResponse': SnapshotResponse;
  readonly 'etcdserverpb.MoveLeaderRequest': MoveLeaderRequest;
  readonly 'etcdserverpb.MoveLeaderResponse': MoveLeaderResponse;
  readonly 'etcdserverpb.DowngradeRequest': DowngradeRequest;
  readonly 'etcdserverpb.DowngradeResponse': DowngradeResponse;
  readonly 'authpb.UserAddOptions': UserAddOptions;
  readonly 'authpb.Permission': Permission;
  readonly 'mvccpb.KeyValue': KeyValue;
  readonly 'mvccpb.Event': Event;
  readonly 'v3electionpb.CampaignRequest': CampaignRequest;
  readonly 'v3electionpb.CampaignResponse': CampaignResponse;
  readonly 'v3electionpb.LeaderKey': LeaderKey;
  readonly 'v3electionpb.LeaderRequest': LeaderRequest;
  readonly 'v3electionpb.LeaderResponse': LeaderResponse;
  readonly 'v3electionpb.ResignRequest': ResignRequest;
  readonly 'v3electionpb.ResignResponse': ResignResponse;
  readonly 'v3electionpb.ProclaimRequest': ProclaimRequest;
  readonly 'v3electionpb.ProclaimResponse': ProclaimResponse;
  readonly 'v3lockpb.LockRequest': LockRequest;
  readonly 'v3lockpb.LockResponse': LockResponse;
  readonly 'v3lockpb.UnlockRequest': UnlockRequest;
  readonly 'v3lockpb.UnlockResponse': UnlockResponse;
}

/** The fields of each message, as `number name type`. `*` marks a repeated field, and `?` a member of a oneof. */
export const FIELDS: Readonly<Record<keyof Messages, readonly string[]>> = {
  'etcdserverpb.AuthEnableRequest': [],
  'etcdserverpb.AuthEnableResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.AuthDisableRequest': [],
  'etcdserverpb.AuthDisableResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.AuthStatusRequest': [],
  'etcdserverpb.AuthStatusResponse': ['1 header etcdserverpb.ResponseHeader', '2 enabled bool', '3 authRevision uint64'],
  'etcdserverpb.AuthenticateRequest': ['1 name string', '2 password string'],
  'etcdserverpb.AuthenticateResponse': ['1 header etcdserverpb.ResponseHeader', '2 token string'],
  'etcdserverpb.AuthUserAddRequest': ['1 name string', '2 password string', '3 options authpb.UserAddOptions', '4 hashedPassword string'],
  'etcdserverpb.AuthUserAddResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.AuthUserGetRequest': ['1 name string'],
  'etcdserverpb.AuthUserGetResponse': ['1 header etcdserverpb.ResponseHeader', '2 roles *string'],
  'etcdserverpb.AuthUserListRequest': [],
  'etcdserverpb.AuthUserListResponse': ['1 header etcdserverpb.ResponseHeader', '2 users *string'],
  'etcdserverpb.AuthUserDeleteRequest': ['1 name string'],
  'etcdserverpb.AuthUserDeleteResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.AuthUserChangePasswordRequest': ['1 name string', '2 password string', '3 hashedPassword string'],
  'etcdserverpb.AuthUserChangePasswordResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.AuthUserGrantRoleRequest': ['1 user string', '2 role string'],
  'etcdserverpb.AuthUserGrantRoleResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.AuthUserRevokeRoleRequest': ['1 name string', '2 role string'],
  'etcdserverpb.AuthUserRevokeRoleResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.AuthRoleAddRequest': ['1 name string'],
  'etcdserverpb.AuthRoleAddResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.AuthRoleGetRequest': ['1 role string'],
  'etcdserverpb.AuthRoleGetResponse': ['1 header etcdserverpb.ResponseHeader', '2 perm *authpb.Permission'],
  'etcdserverpb.AuthRoleListRequest': [],
  'etcdserverpb.AuthRoleListResponse': ['1 header etcdserverpb.ResponseHeader', '2 roles *string'],
  'etcdserverpb.AuthRoleDeleteRequest': ['1 role string'],
  'etcdserverpb.AuthRoleDeleteResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.AuthRoleGrantPermissionRequest': ['1 name string', '2 perm authpb.Permission'],
  'etcdserverpb.AuthRoleGrantPermissionResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.AuthRoleRevokePermissionRequest': ['1 role string', '2 key bytes', '3 range_end bytes'],
  'etcdserverpb.AuthRoleRevokePermissionResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.ResponseHeader': ['1 cluster_id uint64-text', '2 member_id uint64-text', '3 revision int64', '4 raft_term uint64'],
  'etcdserverpb.RangeRequest': ['1 key bytes', '2 range_end bytes', '3 limit int64', '4 revision int64', '5 sort_order etcdserverpb.RangeRequest.SortOrder', '6 sort_target etcdserverpb.RangeRequest.SortTarget', '7 serializable bool', '8 keys_only bool', '9 count_only bool', '10 min_mod_revision int64', '11 max_mod_revision int64', '12 min_create_revision int64', '13 max_create_revision int64'],
  'etcdserverpb.RangeResponse': ['1 header etcdserverpb.ResponseHeader', '2 kvs *mvccpb.KeyValue', '3 more bool', '4 count int64'],
  'etcdserverpb.PutRequest': ['1 key bytes', '2 value bytes', '3 lease int64-text', '4 prev_kv bool', '5 ignore_value bool', '6 ignore_lease bool'],
  'etcdserverpb.PutResponse': ['1 header etcdserverpb.ResponseHeader', '2 prev_kv mvccpb.KeyValue'],
  'etcdserverpb.DeleteRangeRequest': ['1 key bytes', '2 range_end bytes', '3 prev_kv bool'],
  'etcdserverpb.DeleteRangeResponse': ['1 header etcdserverpb.ResponseHeader', '2 deleted int64', '3 prev_kvs *mvccpb.KeyValue'],
  'etcdserverpb.RequestOp': ['1 request_range ?etcdserverpb.RangeRequest', '2 request_put ?etcdserverpb.PutRequest', '3 request_delete_range ?etcdserverpb.DeleteRangeRequest', '4 request_txn ?etcdserverpb.TxnRequest'],
  'etcdserverpb.ResponseOp': ['1 response_range ?etcdserverpb.RangeResponse', '2 response_put ?etcdserverpb.PutResponse', '3 response_delete_range ?etcdserverpb.DeleteRangeResponse', '4 response_txn ?etcdserverpb.TxnResponse'],
  'etcdserverpb.Compare': ['1 result etcdserverpb.Compare.CompareResult', '2 target etcdserverpb.Compare.CompareTarget', '3 key bytes', '4 version ?int64', '5 create_revision ?int64', '6 mod_revision ?int64', '7 value ?bytes', '8 lease ?int64-text', '64 range_end bytes'],
  'etcdserverpb.TxnRequest': ['1 compare *etcdserverpb.Compare', '2 success *etcdserverpb.RequestOp', '3 failure *etcdserverpb.RequestOp'],
  'etcdserverpb.TxnResponse': ['1 header etcdserverpb.ResponseHeader', '2 succeeded bool', '3 responses *etcdserverpb.ResponseOp'],
  'etcdserverpb.CompactionRequest': ['1 revision int64', '2 physical bool'],
  'etcdserverpb.CompactionResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.WatchRequest': ['1 create_request ?etcdserverpb.WatchCreateRequest', '2 cancel_request ?etcdserverpb.WatchCancelRequest', '3 progress_request ?etcdserverpb.WatchProgressRequest'],
  'etcdserverpb.WatchCreateRequest': ['1 key bytes', '2 range_end bytes', '3 start_revision int64', '4 progress_notify bool', '5 filters *etcdserverpb.WatchCreateRequest.FilterType', '6 prev_kv bool', '7 watch_id int64-text', '8 fragment bool'],
  'etcdserverpb.WatchCancelRequest': ['1 watch_id int64-text'],
  'etcdserverpb.WatchProgressRequest': [],
  'etcdserverpb.WatchResponse': ['1 header etcdserverpb.ResponseHeader', '2 watch_id int64-text', '3 created bool', '4 canceled bool', '5 compact_revision int64', '6 cancel_reason string', '7 fragment bool', '11 events *mvccpb.Event'],
  'etcdserverpb.LeaseGrantRequest': ['1 TTL int64', '2 ID int64-text'],
  'etcdserverpb.LeaseGrantResponse': ['1 header etcdserverpb.ResponseHeader', '2 ID int64-text', '3 TTL int64', '4 error string'],
  'etcdserverpb.LeaseRevokeRequest': ['1 ID int64-text'],
  'etcdserverpb.LeaseRevokeResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.LeaseKeepAliveRequest': ['1 ID int64-text'],
  'etcdserverpb.LeaseKeepAliveResponse': ['1 header etcdserverpb.ResponseHeader', '2 ID int64-text', '3 TTL int64'],
  'etcdserverpb.LeaseTimeToLiveRequest': ['1 ID int64-text', '2 keys bool'],
  'etcdserverpb.LeaseTimeToLiveResponse': ['1 header etcdserverpb.ResponseHeader', '2 ID int64-text', '3 TTL int64', '4 grantedTTL int64', '5 keys *bytes'],
  'etcdserverpb.LeaseLeasesRequest': [],
  'etcdserverpb.LeaseStatus': ['1 ID int64-text'],
  'etcdserverpb.LeaseLeasesResponse': ['1 header etcdserverpb.ResponseHeader', '2 leases *etcdserverpb.LeaseStatus'],
  'etcdserverpb.Member': ['1 ID uint64-text', '2 name string', '3 peerURLs *string', '4 clientURLs *string', '5 isLearner bool'],
  'etcdserverpb.MemberAddRequest': ['1 peerURLs *string', '2 isLearner bool'],
  'etcdserverpb.MemberAddResponse': ['1 header etcdserverpb.ResponseHeader', '2 member etcdserverpb.Member', '3 members *etcdserverpb.Member'],
  'etcdserverpb.MemberRemoveRequest': ['1 ID uint64-text'],
  'etcdserverpb.MemberRemoveResponse': ['1 header etcdserverpb.ResponseHeader', '2 members *etcdserverpb.Member'],
  'etcdserverpb.MemberUpdateRequest': ['1 ID uint64-text', '2 peerURLs *string'],
  'etcdserverpb.MemberUpdateResponse': ['1 header etcdserverpb.ResponseHeader', '2 members *etcdserverpb.Member'],
  'etcdserverpb.MemberListRequest': ['1 linearizable bool'],
  'etcdserverpb.MemberListResponse': ['1 header etcdserverpb.ResponseHeader', '2 members *etcdserverpb.Member'],
  'etcdserverpb.MemberPromoteRequest': ['1 ID uint64-text'],
  'etcdserverpb.MemberPromoteResponse': ['1 header etcdserverpb.ResponseHeader', '2 members *etcdserverpb.Member'],
  'etcdserverpb.AlarmRequest': ['1 action etcdserverpb.AlarmRequest.AlarmAction', '2 memberID uint64-text', '3 alarm etcdserverpb.AlarmType'],
  'etcdserverpb.AlarmMember': ['1 memberID uint64-text', '2 alarm etcdserverpb.AlarmType'],
  'etcdserverpb.AlarmResponse': ['1 header etcdserverpb.ResponseHeader', '2 alarms *etcdserverpb.AlarmMember'],
  'etcdserverpb.StatusRequest': [],
  'etcdserverpb.StatusResponse': ['1 header etcdserverpb.ResponseHeader', '2 version string', '3 dbSize int64', '4 leader uint64-text', '5 raftIndex uint64', '6 raftTerm uint64', '7 raftAppliedIndex uint64', '8 errors *string', '9 dbSizeInUse int64', '10 isLearner bool'],
  'etcdserverpb.DefragmentRequest': [],
  'etcdserverpb.DefragmentResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.HashRequest': [],
  'etcdserverpb.HashResponse': ['1 header etcdserverpb.ResponseHeader', '2 hash uint32'],
  'etcdserverpb.HashKVRequest': ['1 revision int64'],
  'etcdserverpb.HashKVResponse': ['1 header etcdserverpb.ResponseHeader', '2 hash uint32', '3 compact_revision int64'],
  'etcdserverpb.SnapshotRequest': [],
  'etcdserverpb.SnapshotResponse': ['1 header etcdserverpb.ResponseHeader', '2 remaining_bytes uint64', '3 blob bytes'],
  'etcdserverpb.MoveLeaderRequest': ['1 targetID uint64-text'],
  'etcdserverpb.MoveLeaderResponse': ['1 header etcdserverpb.ResponseHeader'],
  'etcdserverpb.DowngradeRequest': ['1 action etcdserverpb.DowngradeRequest.DowngradeAction', '2 version string'],
  'etcdserverpb.DowngradeResponse': ['1 header etcdserverpb.ResponseHeader', '2 version string'],
  'authpb.UserAddOptions': ['1 no_password bool'],
  'authpb.Permission': ['1 permType authpb.Permission.Type', '2 key bytes', '3 range_end bytes'],
  'mvccpb.KeyValue': ['1 key bytes', '2 create_revision int64', '3 mod_revision int64', '4 version int64', '5 value bytes', '6 lease int64-text'],
  'mvccpb.Event': ['1 type mvccpb.Event.EventType', '2 kv mvccpb.KeyValue', '3 prev_kv mvccpb.KeyValue'],
  'v3electionpb.CampaignRequest': ['1 name bytes', '2 lease int64-text', '3 value bytes'],
  'v3electionpb.CampaignResponse': ['1 header etcdserverpb.ResponseHeader', '2 leader v3electionpb.LeaderKey'],
  'v3electionpb.LeaderKey': ['1 name bytes', '2 key bytes', '3 rev int64', '4 lease int64-text'],
  'v3electionpb.LeaderRequest': ['1 name bytes'],
  'v3electionpb.LeaderResponse': ['1 header etcdserverpb.ResponseHeader', '2 kv mvccpb.KeyValue'],
  'v3electionpb.ResignRequest': ['1 leader v3electionpb.LeaderKey'],
  'v3electionpb.ResignResponse': ['1 header etcdserverpb.ResponseHeader'],
  'v3electionpb.ProclaimRequest': ['1 leader v3electionpb.LeaderKey', '2 value bytes'],
  'v3electionpb.ProclaimResponse': ['1 header etcdserverpb.ResponseHeader'],
  'v3lockpb.LockRequest': ['1 name bytes', '2 lease int64-text'],
  'v3lockpb.LockResponse': ['1 header etcdserverpb.ResponseHeader', '2 key bytes'],
  'v3lockpb.UnlockRequest': ['1 key bytes'],
  'v3lockpb.UnlockResponse': ['1 header etcdserverpb.ResponseHeader'],
};

/** The value names of each enum, starting at 0. */
export const ENUMS: Readonly<Record<string, readonly string[]>> = {
  'etcdserverpb.AlarmType': ['NONE', 'NOSPACE', 'CORRUPT'],
  'etcdserverpb.RangeRequest.SortOrder': ['NONE', 'ASCEND', 'DESCEND'],
  'etcdserverpb.RangeRequest.SortTarget': ['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE'],
  'etcdserverpb.Compare.CompareResult': ['EQUAL', 'GREATER', 'LESS', 'NOT_EQUAL'],
  'etcdserverpb.Compare.CompareTarget': ['VERSION', 'CREATE', 'MOD', 'VALUE', 'LEASE'],
  'etcdserverpb.WatchCreateRequest.FilterType': ['NOPUT', 'NODELETE'],
  'etcdserverpb.AlarmRequest.AlarmAction': ['GET', 'ACTIVATE', 'DEACTIVATE'],
  'etcdserverpb.DowngradeRequest.DowngradeAction': ['VALIDATE', 'ENABLE', 'CANCEL'],
  'authpb.Permission.Type': ['READ', 'WRITE', 'READWRITE'],
  'mvccpb.Event.EventType': ['PUT', 'DELETE'],
};

export interface Methods {
  readonly '/etcdserverpb.Auth/AuthEnable': { readonly request: 'etcdserverpb.AuthEnableRequest'; readonly response: 'etcdserverpb.AuthEnableResponse' };
  readonly '/etcdserverpb.Auth/AuthDisable': { readonly request: 'etcdserverpb.AuthDisableRequest'; readonly response: 'etcdserverpb.AuthDisableResponse' };
  readonly '/etcdserverpb.Auth/AuthStatus': { readonly request: 'etcdserverpb.AuthStatusRequest'; readonly response: 'etcdserverpb.AuthStatusResponse' };
  readonly '/etcdserverpb.Auth/Authenticate': { readonly request: 'etcdserverpb.AuthenticateRequest'; readonly response: 'etcdserverpb.AuthenticateResponse' };
  readonly '/etcdserverpb.Auth/UserAdd': { readonly request: 'etcdserverpb.AuthUserAddRequest'; readonly response: 'etcdserverpb.AuthUserAddResponse' };
  readonly '/etcdserverpb.Auth/UserGet': { readonly request: 'etcdserverpb.AuthUserGetRequest'; readonly response: 'etcdserverpb.AuthUserGetResponse' };
  readonly '/etcdserverpb.Auth/UserList': { readonly request: 'etcdserverpb.AuthUserListRequest'; readonly response: 'etcdserverpb.AuthUserListResponse' };
  readonly '/etcdserverpb.Auth/UserDelete': { readonly request: 'etcdserverpb.AuthUserDeleteRequest'; readonly response: 'etcdserverpb.AuthUserDeleteResponse' };
  readonly '/etcdserverpb.Auth/UserChangePassword': { readonly request: 'etcdserverpb.AuthUserChangePasswordRequest'; readonly response: 'etcdserverpb.AuthUserChangePasswordResponse' };
  readonly '/etcdserverpb.Auth/UserGrantRole': { readonly request: 'etcdserverpb.AuthUserGrantRoleRequest'; readonly response: 'etcdserverpb.AuthUserGrantRoleResponse' };
  readonly '/etcdserverpb.Auth/UserRevokeRole': { readonly request: 'etcdserverpb.AuthUserRevokeRoleRequest'; readonly response: 'etcdserverpb.AuthUserRevokeRoleResponse' };
  readonly '/etcdserverpb.Auth/RoleAdd': { readonly request: 'etcdserverpb.AuthRoleAddRequest'; readonly response: 'etcdserverpb.AuthRoleAddResponse' };
  readonly '/etcdserverpb.Auth/RoleGet': { readonly request: 'etcdserverpb.AuthRoleGetRequest'; readonly response: 'etcdserverpb.AuthRoleGetResponse' };
  readonly '/etcdserverpb.Auth/RoleList': { readonly request: 'etcdserverpb.AuthRoleListRequest'; readonly response: 'etcdserverpb.AuthRoleListResponse' };
  readonly '/etcdserverpb.Auth/RoleDelete': { readonly request: 'etcdserverpb.AuthRoleDeleteRequest'; readonly response: 'etcdserverpb.AuthRoleDeleteResponse' };
  readonly '/etcdserverpb.Auth/RoleGrantPermission': { readonly request: 'etcdserverpb.AuthRoleGrantPermissionRequest'; readonly response: 'etcdserverpb.AuthRoleGrantPermissionResponse' };
  readonly '/etcdserverpb.Auth/RoleRevokePermission': { readonly request: 'etcdserverpb.AuthRoleRevokePermissionRequest'; readonly response: 'etcdserverpb.AuthRoleRevokePermissionResponse' };
  readonly '/etcdserverpb.KV/Range': { readonly request: 'etcdserverpb.RangeRequest'; readonly response: 'etcdserverpb.RangeResponse' };
  readonly '/etcdserverpb.KV/Put': { readonly request: 'etcdserverpb.PutRequest'; readonly response: 'etcdserverpb.PutResponse' };
  readonly '/etcdserverpb.KV/DeleteRange': { readonly request: 'etcdserverpb.DeleteRangeRequest'; readonly response: 'etcdserverpb.DeleteRangeResponse' };
  readonly '/etcdserverpb.KV/Txn': { readonly request: 'etcdserverpb.TxnRequest'; readonly response: 'etcdserverpb.TxnResponse' };
  readonly '/etcdserverpb.KV/Compact': { readonly request: 'etcdserverpb.CompactionRequest'; readonly response: 'etcdserverpb.CompactionResponse' };
  readonly '/etcdserverpb.Watch/Watch': { readonly request: 'etcdserverpb.WatchRequest'; readonly response: 'etcdserverpb.WatchResponse' };
  readonly '/etcdserverpb.Lease/LeaseGrant': { readonly request: 'etcdserverpb.LeaseGrantRequest'; readonly response: 'etcdserverpb.LeaseGrantResponse' };
  readonly '/etcdserverpb.Lease/LeaseRevoke': { readonly request: 'etcdserverpb.LeaseRevokeRequest'; readonly response: 'etcdserverpb.LeaseRevokeResponse' };
  readonly '/etcdserverpb.Lease/LeaseKeepAlive': { readonly request: 'etcdserverpb.LeaseKeepAliveRequest'; readonly response: 'etcdserverpb.LeaseKeepAliveResponse' };
  readonly '/etcdserverpb.Lease/LeaseTimeToLive': { readonly request: 'etcdserverpb.LeaseTimeToLiveRequest'; readonly response: 'etcdserverpb.LeaseTimeToLiveResponse' };
  readonly '/etcdserverpb.Lease/LeaseLeases': { readonly request: 'etcdserverpb.LeaseLeasesRequest'; readonly response: 'etcdserverpb.LeaseLeasesResponse' };
  readonly '/etcdserverpb.Cluster/MemberAdd': { readonly request: 'etcdserverpb.MemberAddRequest'; readonly response: 'etcdserverpb.MemberAddResponse' };
  readonly '/etcdserverpb.Cluster/MemberRemove': { readonly request: 'etcdserverpb.MemberRemoveRequest'; readonly response: 'etcdserverpb.MemberRemoveResponse' };
  readonly '/etcdserverpb.Cluster/MemberUpdate': { readonly request: 'etcdserverpb.MemberUpdateRequest'; readonly response: 'etcdserverpb.MemberUpdateResponse' };
  readonly '/etcdserverpb.Cluster/MemberList': { readonly request: 'etcdserverpb.MemberListRequest'; readonly response: 'etcdserverpb.MemberListResponse' };
  readonly '/etcdserverpb.Cluster/MemberPromote': { readonly request: 'etcdserverpb.MemberPromoteRequest'; readonly response: 'etcdserverpb.MemberPromoteResponse' };
  readonly '/etcdserverpb.Maintenance/Alarm': { readonly request: 'etcdserverpb.AlarmRequest'; readonly response: 'etcdserverpb.AlarmResponse' };
  readonly '/etcdserverpb.Maintenance/Status': { readonly request: 'etcdserverpb.StatusRequest'; readonly response: 'etcdserverpb.StatusResponse' };
  readonly '/etcdserverpb.Maintenance/Defragment': { readonly request: 'etcdserverpb.DefragmentRequest'; readonly response: 'etcdserverpb.DefragmentResponse' };
  readonly '/etcdserverpb.Maintenance/Hash': { readonly request: 'etcdserverpb.HashRequest'; readonly response: 'etcdserverpb.HashResponse' };
  readonly '/etcdserverpb.Maintenance/HashKV': { readonly request: 'etcdserverpb.HashKVRequest'; readonly response: 'etcdserverpb.HashKVResponse' };
  readonly '/etcdserverpb.Maintenance/Snapshot': { readonly request: 'etcdserverpb.SnapshotRequest'; readonly response: 'etcdserverpb.SnapshotResponse' };
  readonly '/etcdserverpb.Maintenance/MoveLeader': { readonly request: 'etcdserverpb.MoveLeaderRequest'; readonly response: 'etcdserverpb.MoveLeaderResponse' };
  readonly '/etcdserverpb.Maintenance/Downgrade': { readonly request: 'etcdserverpb.DowngradeRequest'; readonly response: 'etcdserverpb.DowngradeResponse' };
  readonly '/v3electionpb.Election/Campaign': { readonly request: 'v3electionpb.CampaignRequest'; readonly response: 'v3electionpb.CampaignResponse' };
  readonly '/v3electionpb.Election/Proclaim': { readonly request: 'v3electionpb.ProclaimRequest'; readonly response: 'v3electionpb.ProclaimResponse' };
  readonly '/v3electionpb.Election/Leader': { readonly request: 'v3electionpb.LeaderRequest'; readonly response: 'v3electionpb.LeaderResponse' };
  readonly '/v3electionpb.Election/Observe': { readonly request: 'v3electionpb.LeaderRequest'; readonly response: 'v3electionpb.LeaderResponse' };
  readonly '/v3electionpb.Election/Resign': { readonly request: 'v3electionpb.ResignRequest'; readonly response: 'v3electionpb.ResignResponse' };
  readonly '/v3lockpb.Lock/Lock': { readonly request: 'v3lockpb.LockRequest'; readonly response: 'v3lockpb.LockResponse' };
  readonly '/v3lockpb.Lock/Unlock': { readonly request: 'v3lockpb.UnlockRequest'; readonly response: 'v3lockpb.UnlockResponse' };
}

/** `client` and `server` indicate which sides stream their messages. */
export const METHODS: {
  readonly [Path in keyof Methods]: Methods[Path] & { readonly streams: '' | 'server' | 'client server' };
} = {
  '/etcdserverpb.Auth/AuthEnable': { request: 'etcdserverpb.AuthEnableRequest', response: 'etcdserverpb.AuthEnableResponse', streams: '' },
  '/etcdserverpb.Auth/AuthDisable': { request: 'etcdserverpb.AuthDisableRequest', response: 'etcdserverpb.AuthDisableResponse', streams: '' },
  '/etcdserverpb.Auth/AuthStatus': { request: 'etcdserverpb.AuthStatusRequest', response: 'etcdserverpb.AuthStatusResponse', streams: '' },
  '/etcdserverpb.Auth/Authenticate': { request: 'etcdserverpb.AuthenticateRequest', response: 'etcdserverpb.AuthenticateResponse', streams: '' },
  '/etcdserverpb.Auth/UserAdd': { request: 'etcdserverpb.AuthUserAddRequest', response: 'etcdserverpb.AuthUserAddResponse', streams: '' },
  '/etcdserverpb.Auth/UserGet': { request: 'etcdserverpb.AuthUserGetRequest', response: 'etcdserverpb.AuthUserGetResponse', streams: '' },
  '/etcdserverpb.Auth/UserList': { request: 'etcdserverpb.AuthUserListRequest', response: 'etcdserverpb.AuthUserListResponse', streams: '' },
  '/etcdserverpb.Auth/UserDelete': { request: 'etcdserverpb.AuthUserDeleteRequest', response: 'etcdserverpb.AuthUserDeleteResponse', streams: '' },
  '/etcdserverpb.Auth/UserChangePassword': { request: 'etcdserverpb.AuthUserChangePasswordRequest', response: 'etcdserverpb.AuthUserChangePasswordResponse', streams: '' },
  '/etcdserverpb.Auth/UserGrantRole': { request: 'etcdserverpb.AuthUserGrantRoleRequest', response: 'etcdserverpb.AuthUserGrantRoleResponse', streams: '' },
  '/etcdserverpb.Auth/UserRevokeRole': { request: 'etcdserverpb.AuthUserRevokeRoleRequest', response: 'etcdserverpb.AuthUserRevokeRoleResponse', streams: '' },
  '/etcdserverpb.Auth/RoleAdd': { request: 'etcdserverpb.AuthRoleAddRequest', response: 'etcdserverpb.AuthRoleAddResponse', streams: '' },
  '/etcdserverpb.Auth/RoleGet': { request: 'etcdserverpb.AuthRoleGetRequest', response: 'etcdserverpb.AuthRoleGetResponse', streams: '' },
  '/etcdserverpb.Auth/RoleList': { request: 'etcdserverpb.AuthRoleListRequest', response: 'etcdserverpb.AuthRoleListResponse', streams: '' },
  '/etcdserverpb.Auth/RoleDelete': { request: 'etcdserverpb.AuthRoleDeleteRequest', response: 'etcdserverpb.AuthRoleDeleteResponse', streams: '' },
  '/etcdserverpb.Auth/RoleGrantPermission': { request: 'etcdserverpb.AuthRoleGrantPermissionRequest', response: 'etcdserverpb.AuthRoleGrantPermissionResponse', streams: '' },
  '/etcdserverpb.Auth/RoleRevokePermission': { request: 'etcdserverpb.AuthRoleRevokePermissionRequest', response: 'etcdserverpb.AuthRoleRevokePermissionResponse', streams: '' },
  '/etcdserverpb.KV/Range': { request: 'etcdserverpb.RangeRequest', response: 'etcdserverpb.RangeResponse', streams: '' },
  '/etcdserverpb.KV/Put': { request: 'etcdserverpb.PutRequest', response: 'etcdserverpb.PutResponse', streams: '' },
  '/etcdserverpb.KV/DeleteRange': { request: 'etcdserverpb.DeleteRangeRequest', response: 'etcdserverpb.DeleteRangeResponse', streams: '' },
  '/etcdserverpb.KV/Txn': { request: 'etcdserverpb.TxnRequest', response: 'etcdserverpb.TxnResponse', streams: '' },
  '/etcdserverpb.KV/Compact': { request: 'etcdserverpb.CompactionRequest', response: 'etcdserverpb.CompactionResponse', streams: '' },
  '/etcdserverpb.Watch/Watch': { request: 'etcdserverpb.WatchRequest', response: 'etcdserverpb.WatchResponse', streams: 'client server' },
  '/etcdserverpb.Lease/LeaseGrant': { request: 'etcdserverpb.LeaseGrantRequest', response: 'etcdserverpb.LeaseGrantResponse', streams: '' },
  '/etcdserverpb.Lease/LeaseRevoke': { request: 'etcdserverpb.LeaseRevokeRequest', response: 'etcdserverpb.LeaseRevokeResponse', streams: '' },
  '/etcdserverpb.Lease/LeaseKeepAlive': { request: 'etcdserverpb.LeaseKeepAliveRequest', response: 'etcdserverpb.LeaseKeepAliveResponse', streams: 'client server' },
  '/etcdserverpb.Lease/LeaseTimeToLive': { request: 'etcdserverpb.LeaseTimeToLiveRequest', response: 'etcdserverpb.LeaseTimeToLiveResponse', streams: '' },
  '/etcdserverpb.Lease/LeaseLeases': { request: 'etcdserverpb.LeaseLeasesRequest', response: 'etcdserverpb.LeaseLeasesResponse', streams: '' },
  '/etcdserverpb.Cluster/MemberAdd': { request: 'etcdserverpb.MemberAddRequest', response: 'etcdserverpb.MemberAddResponse', streams: '' },
  '/etcdserverpb.Cluster/MemberRemove': { request: 'etcdserverpb.MemberRemoveRequest', response: 'etcdserverpb.MemberRemoveResponse', streams: '' },
  '/etcdserverpb.Cluster/MemberUpdate': { request: 'etcdserverpb.MemberUpdateRequest', response: 'etcdserverpb.MemberUpdateResponse', streams: '' },
  '/etcdserverpb.Cluster/MemberList': { request: 'etcdserverpb.MemberListRequest', response: 'etcdserverpb.MemberListResponse', streams: '' },
  '/etcdserverpb.Cluster/MemberPromote': { request: 'etcdserverpb.MemberPromoteRequest', response: 'etcdserverpb.MemberPromoteResponse', streams: '' },
  '/etcdserverpb.Maintenance/Alarm': { request: 'etcdserverpb.AlarmRequest', response: 'etcdserverpb.AlarmResponse', streams: '' },
  '/etcdserverpb.Maintenance/Status': { request: 'etcdserverpb.StatusRequest', response: 'etcdserverpb.StatusResponse', streams: '' },
  '/etcdserverpb.Maintenance/Defragment': { request: 'etcdserverpb.DefragmentRequest', response: 'etcdserverpb.DefragmentResponse', streams: '' },
  '/etcdserverpb.Maintenance/Hash': { request: 'etcdserverpb.HashRequest', response: 'etcdserverpb.HashResponse', streams: '' },
  '/etcdserverpb.Maintenance/HashKV': { request: 'etcdserverpb.HashKVRequest', response: 'etcdserverpb.HashKVResponse', streams: '' },
  '/etcdserverpb.Maintenance/Snapshot': { request: 'etcdserverpb.SnapshotRequest', response: 'etcdserverpb.SnapshotResponse', streams: 'server' },
  '/etcdserverpb.Maintenance/MoveLeader': { request: 'etcdserverpb.MoveLeaderRequest', response: 'etcdserverpb.MoveLeaderResponse', streams: '' },
  '/etcdserverpb.Maintenance/Downgrade': { request: 'etcdserverpb.DowngradeRequest', response: 'etcdserverpb.DowngradeResponse', streams: '' },
  '/v3electionpb.Election/Campaign': { request: 'v3electionpb.CampaignRequest', response: 'v3electionpb.CampaignResponse', streams: '' },
  '/v3electionpb.Election/Proclaim': { request: 'v3electionpb.ProclaimRequest', response: 'v3electionpb.ProclaimResponse', streams: '' },
  '/v3electionpb.Election/Leader': { request: 'v3electionpb.LeaderRequest', response: 'v3electionpb.LeaderResponse', streams: '' },
  '/v3electionpb.Election/Observe': { request: 'v3electionpb.LeaderRequest', response: 'v3electionpb.LeaderResponse', streams: 'server' },
  '/v3electionpb.Election/Resign': { request: 'v3electionpb.ResignRequest', response: 'v3electionpb.ResignResponse', streams: '' },
  '/v3lockpb.Lock/Lock': { request: 'v3lockpb.LockRequest', response: 'v3lockpb.LockResponse', streams: '' },
  '/v3lockpb.Lock/Unlock': { request: 'v3lockpb.UnlockRequest', response: 'v3lockpb.UnlockResponse', streams: '' },
};
