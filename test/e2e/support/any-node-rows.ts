/**
 * The arguments for the table in `any-node.test.ts`. The rows themselves come from the definitions, so a method or
 * command needs an entry here only if it takes arguments or its result depends on the node.
 */

const KEY = Buffer.from('key');

/** Each request gives the same result when it is repeated. The default is an empty request. */
export const REQUESTS: Readonly<Record<string, object>> = {
  AddNode: { nodeId: 'nobody' },
  RemoveNode: { nodeId: 'nobody' },
  LocateKey: { text: 'ada' },
  ReportLoad: { loads: [{ shard: 1, load: 1 }] },
  ConfigureShards: { change: { moveCap: 77 } },
  Drain: { nodeId: 'non-member' },
  Undrain: { nodeId: 'non-member' },
  Reload: { nodeId: 'n2' },
  TakeRestartPermit: { nodeId: 'nobody' },
  GiveRestartPermit: { holder: 'nobody' },
  SendEvent: { name: 'deploy' },
  Query: { name: 'load', timeoutMs: 50 },
  Range: { key: KEY },
  Put: { key: Buffer.from('other'), value: KEY },
  Delete: { key: Buffer.from('absent') },
  Exchange: { asks: [{ id: 1, range: { key: KEY } }] },
  RevokeTokens: { id: 'absent' },
  ChangeUser: { user: 'nobody', change: 'delete' },
  ChangeRole: { role: 'nobody', change: 'delete' },
  IssueCertificate: { token: 'invalid' },
  SetTiming: { leaseMs: 1 },
  Pause: { holder: 'ada', reason: 'test', forMs: 3_600_000 },
  Resume: { holder: 'nobody' },
};

export const ARGUMENTS: Readonly<Record<string, string>> = {
  get: 'member',
  'kv get': 'key',
  'kv list': 'key',
  'kv put': 'other key',
  'kv del': 'absent',
  'kv cas': 'key value --expect-absent',
  'entities list': 'Cart',
  'entities show': 'Cart ada',
  'entities delete': 'Cart ada',
  'queues failed': 'shop mail',
  'queues retry': 'shop mail --all',
  'queues remove': 'shop mail --all',
  'tasks show': 'absent key',
  'tasks restart': 'absent key',
  'tasks pause': 'absent',
  'tasks resume': 'absent',
  'tasks put': 'later key 1',
  'tasks set-state': 'absent key 1',
  'tasks reset': 'absent key',
  'tasks rm': 'later absent',
  'shards show': '1',
  'shards set': '--move-cap 77',
  'shards unset': '--exclude n1',
  'shards resize': '--abort',
  owner: 'ada',
  backup: 'PATH',
  'node add': 'nobody',
  'node rm': 'nobody',
  drain: 'service',
  undrain: 'service',
  resume: '--holder nobody',
  'restart-permit acquire': '--node nobody',
  'restart-permit release': '--holder nobody',
  reload: 'n2',
  'token revoke': 'absent',
  'user add': 'bob --role absent',
  'user delete': 'nobody',
  'user grant': 'nobody --permission read',
  'user revoke': 'nobody --permission read',
  'role add': 'existing',
  'role delete': 'nobody',
  'role grant': 'nobody read key',
  'role revoke': 'nobody key',
  certificate: 'PATH',
  join: '127.0.0.1:1',
  'force-leave': 'nobody',
  event: 'deploy',
  query: 'load --wait 100ms',
  'keys install': 'invalid',
  'keys use': 'invalid',
  'keys remove': 'invalid',
  rtt: 'nobody',
};

/** The commands that the table does not run, each with the reason. */
export const SKIPPED: Readonly<Record<string, string>> = {
  watch: 'it does not end, and prints the Watch method',
  login: 'it reads a secret from stdin, and calls IssueCertificate',
  'user password': 'it reads a secret from stdin, and calls ChangeUser',
  'certificate rotate-ca': 'it replaces every certificate, by calling ExchangeAuthority',
  logout: 'it calls no node',
  completion: 'it calls no node',
  keygen: 'it calls no node',
  diag: 'it calls no node',
};

/** These describe the called node or give a new result each time, so only their success is compared. */
export const VARYING: ReadonlySet<string> = new Set([
  ...['Owns', 'ReadEvents', 'ReadAudit', 'OpenSession', 'StepDown', 'Backup', 'ConfirmShardMap'],
  ...['events', 'audit', 'step-down', 'backup', 'certificate', 'token create', 'token rotate', 'query', 'reachability'],
  ...['check', 'top', 'tasks put'],
]);

/** The fields of a status that describe the called node. */
export const OWN_STATUS_FIELDS: ReadonlySet<string> = new Set([
  ...['stamp', 'boot', 'kind', 'state', 'role', 'commitIndex', 'appliedIndex', 'shardsOwned', 'holdsLease', 'ailment'],
  ...['endpoints', 'isDrained', 'nodeId'],
]);

/** The fields that differ between any two calls. */
export const VOLATILE_FIELDS: RegExp =
  /^(?:your\w+|local\w+|ageMs|heardMsAgo|stateForMs|nowMs|loopDelayMs|\w*[eE]ndsInMs|revision|modRevision|version)$/;

/** The limits of a node's role, which its error must name. */
export const REAL_CAUSES: RegExp =
  /is not a voter|non-member's certificate does not grant|a service node cannot reach|only voters can/;
