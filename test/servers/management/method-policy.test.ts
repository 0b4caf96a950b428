/** Records the observable policy of every management method, so that it cannot change by accident. */
import assert from 'node:assert/strict';
import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { it, type TestContext } from 'node:test';
import { Client, credentials, type ServiceDefinition } from '@grpc/grpc-js';
import { type AccessControl, OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import { methodTimeoutMs } from '../../../src/api/management/methods.ts';
import { loadProtos } from '../../../src/api/management/protos.ts';
import type { History } from '../../../src/model/ports/history.ts';
import { PageCalls } from '../../../src/servers/console/page-calls.ts';
import { failTest } from '../../fake-failures.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { serve } from './cluster-of-two.ts';

type Definition = ServiceDefinition[string];

/** The columns are: method, permission, audit log, event history, console access, and timeout in milliseconds. */
const EXPECTED = `
clusterpb.ClusterLeaderService/ConfirmShardMap  operate  audit  history  -               9000
funk.v1.Kv/CloseSession                         known    -      -        -               9000
funk.v1.Kv/Delete                               known    -      -        -               9000
funk.v1.Kv/Exchange                             known    -      -        -               stream
funk.v1.Kv/OpenSession                          known    -      -        -               9000
funk.v1.Kv/Put                                  known    -      -        -               9000
funk.v1.Kv/Range                                known    -      -        reads           9000
funk.v1.Kv/Txn                                  known    -      -        changes         9000
funk.v1.Node/AddNode                            admin    audit  history  changes         9000
funk.v1.Node/Backup                             admin    audit  -        -               stream
funk.v1.Node/ConfigureShards                    operate  audit  history  changes         9000
funk.v1.Node/Drain                              operate  audit  history  changes         300000
funk.v1.Node/ForceLeave                         operate  audit  history  changes         9000
funk.v1.Node/GetLoad                            read     -      -        reads           9000
funk.v1.Node/GetShardDistribution               read     -      -        -               9000
funk.v1.Node/GetShardMap                        read     -      -        -               9000
funk.v1.Node/GetStatus                          read     -      -        reads-any-node  9000
funk.v1.Node/GiveRestartPermit                  operate  audit  history  changes         9000
funk.v1.Node/Join                               operate  audit  history  -               9000
funk.v1.Node/ListEndpoints                      read     -      -        -               9000
funk.v1.Node/ListMembers                        read     -      -        reads-any-node  9000
funk.v1.Node/LocateKey                          read     -      -        -               9000
funk.v1.Node/ManageKeys                         admin    audit  history  -               60000
funk.v1.Node/Owns                               read     -      -        -               9000
funk.v1.Node/PlanShards                         read     -      -        reads           9000
funk.v1.Node/Query                              operate  audit  -        -               stream
funk.v1.Node/RemoveNode                         admin    audit  history  changes         9000
funk.v1.Node/ReportLoad                         operate  -      -        -               9000
funk.v1.Node/RoundTrip                          read     -      -        reads           9000
funk.v1.Node/SendEvent                          operate  audit  history  -               9000
funk.v1.Node/StepDown                           operate  audit  history  changes         9000
funk.v1.Node/TakeRestartPermit                  operate  audit  history  changes         9000
funk.v1.Node/Undrain                            operate  audit  history  changes         9000
funk.v1.Node/Watch                              read     -      -        -               stream
funk.v1.Operations/DeleteEntity                 operate  audit  history  -               9000
funk.v1.Operations/DeleteTask                   operate  audit  history  changes         9000
funk.v1.Operations/GetEntity                    known    -      -        -               9000
funk.v1.Operations/GetTask                      known    -      -        reads           9000
funk.v1.Operations/ListEntities                 known    -      -        -               9000
funk.v1.Operations/ListFailingAlarms            known    -      -        -               9000
funk.v1.Operations/ListTaskSets                 known    -      -        reads           9000
funk.v1.Operations/ListTasks                    known    -      -        reads           9000
funk.v1.Operations/Pause                        operate  audit  history  changes         9000
funk.v1.Operations/PauseTask                    operate  audit  history  changes         45000
funk.v1.Operations/PutTask                      operate  audit  history  changes         9000
funk.v1.Operations/ReadEvents                   read     -      -        -               9000
funk.v1.Operations/ReadLocalTasks               known    -      -        -               9000
funk.v1.Operations/Reload                       operate  audit  history  -               9000
funk.v1.Operations/ResetTask                    operate  audit  history  changes         9000
funk.v1.Operations/RestartTask                  operate  audit  history  changes         9000
funk.v1.Operations/Resume                       operate  audit  history  changes         9000
funk.v1.Operations/ResumeTask                   operate  audit  history  changes         9000
funk.v1.Operations/SetTaskState                 operate  audit  history  changes         9000
funk.v1.Operations/SetTiming                    operate  audit  history  -               9000
funk.v1.Operations/UpdateTask                   operate  audit  history  changes         9000
funk.v1.Ownership/Own                           operate  audit  -        -               stream
funk.v1.Security/ChangeRole                     admin    audit  history  -               9000
funk.v1.Security/ChangeUser                     admin    audit  history  -               9000
funk.v1.Security/CreateToken                    admin    audit  history  -               9000
funk.v1.Security/ExchangeAuthority              admin    audit  history  -               9000
funk.v1.Security/FinishSecuring                 admin    audit  history  -               300000
funk.v1.Security/IssueCertificate               anybody  -      -        -               9000
funk.v1.Security/ListTokens                     admin    audit  -        reads           9000
funk.v1.Security/ListUsers                      admin    audit  -        reads           9000
funk.v1.Security/ReadAudit                      admin    audit  -        reads           9000
funk.v1.Security/RevokeTokens                   admin    audit  history  changes         9000
funk.v1.Security/WhoAmI                         anybody  -      -        -               9000
managepb.ClusterManagement/AddNode              admin    audit  history  -               9000
managepb.ClusterManagement/FindEndpoint         read     -      -        -               9000
managepb.ClusterManagement/GetStatus            read     -      -        -               9000
managepb.ClusterManagement/ListEndpoints        read     -      -        -               9000
managepb.ClusterManagement/ListNodes            read     -      -        -               9000
managepb.ClusterManagement/ListShards           read     -      -        -               9000
managepb.ClusterManagement/RemoveNode           admin    audit  history  -               9000
managepb.ClusterManagement/StepDown             operate  audit  history  -               9000
`;

/** Calls a method with an empty request. A stream is cancelled after its first response. */
function callOnce(client: Client, method: Definition): Promise<unknown> {
  const { path, requestSerialize, responseDeserialize } = method;
  return new Promise((resolve) => {
    const call = client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
    call.on('data', () => method.responseStream && call.cancel());
    call.on('error', () => undefined).on('status', resolve);
    call.end({});
  });
}

async function observeCall(t: TestContext, method: Definition): Promise<readonly string[]> {
  const seen = { permission: 'anybody', audit: '-', history: '-' };
  const access: AccessControl = {
    ...OPEN_ACCESS,
    isEnforced: true,
    refusal: (_caller, need) => {
      if (seen.permission === 'anybody') seen.permission = need.kind === 'manage' ? need.permission : need.kind;
      return undefined;
    },
    record: () => Object.assign(seen, { audit: 'audit' }),
  };
  const history: History = { note: () => Object.assign(seen, { history: 'history' }), read: () => Promise.resolve([]) };
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
  const { server, address } = await serve(handle, { access, history, reportFailure: failTest });
  const client = new Client(address, credentials.createInsecure());
  const timers = t.mock.method(globalThis, 'setTimeout');
  await callOnce(client, method);
  const timer = timers.mock.calls.find(({ stack }) => /[\\/]management[\\/]rpc\./.test(stack.stack ?? ''));
  timers.mock.restore();
  client.close();
  await server.close();
  // A handler that responds at once gets no timer.
  const timeoutMs = timer?.arguments[1] ?? methodTimeoutMs(method.path.slice(1));
  return [seen.permission, seen.audit, seen.history, method.responseStream ? 'stream' : String(timeoutMs)];
}

/** Calls from another machine, which may only read while the cluster has no users. */
async function observeConsole(method: string): Promise<string> {
  const calls = new PageCalls(OPEN_ACCESS, () => Promise.resolve({ kind: 'done', response: {} }));
  const post = async (node?: string): Promise<number> => {
    const request = Object.assign(Readable.from([Buffer.from(JSON.stringify({ method, request: {}, node }))]), {
      headers: { 'content-type': 'application/json', host: '192.0.2.1' },
      socket: { remoteAddress: '192.0.2.2' },
    }) as unknown as IncomingMessage;
    return (await calls.respond(request, { address: '192.0.2.2:5', identity: undefined })).status;
  };
  const access: Readonly<Record<string, string>> = {
    '404 404': '-',
    '200 400': 'reads',
    '200 200': 'reads-any-node',
    '403 400': 'changes',
  };
  const statuses = `${await post()} ${await post('n2')}`;
  return access[statuses] ?? statuses;
}

it('applies the recorded policy to every management method', async (t) => {
  const services: readonly ServiceDefinition[] = Object.values(loadProtos());
  const rows: string[] = [];
  for (const method of services.flatMap((service) => Object.values(service))) {
    const name = method.path.slice(1);
    const [permission, audit, history, timeout] = await observeCall(t, method);
    rows.push([name, permission, audit, history, await observeConsole(name), timeout].join(' '));
  }
  assert.deepEqual(rows.sort(), EXPECTED.trim().replaceAll(/ +/g, ' ').split('\n'));
});
