/** Tests calling the management port's methods from inside the node. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import type { LocalResponse } from '../../../src/api/local-calls.ts';
import type { AccessRequirement } from '../../../src/model/security/access.ts';
import { createManagementServer } from '../../../src/servers/management/server.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { clusterOfTwo } from './cluster-of-two.ts';
import { failTest } from '../../fake-failures.ts';

const caller = { address: '127.0.0.1:5', certificate: undefined, sent: () => undefined };

describe("management methods called by the node's other servers", () => {
  it('return the same responses and errors as over gRPC, and require the same permissions', async () => {
    const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
    const asked: string[] = [];
    const access = {
      ...OPEN_ACCESS,
      isEnforced: true,
      refusal: (_: unknown, need: AccessRequirement) =>
        need.kind === 'manage' && need.permission === 'admin'
          ? ({ kind: 'forbidden', reason: 'not for you' } as const)
          : undefined,
      record: (_: unknown, method: string) => void asked.push(method),
    };
    await using server = await createManagementServer({
      handle,
      reportFailure: failTest,
      access,
      endpoint: { host: '127.0.0.1', port: 0 },
    });
    const ask = (method: string, request: unknown): Promise<LocalResponse> =>
      server.callLocally({ method, request, caller });
    assert.equal((await ask('funk.v1.Node/Drain', {})).kind, 'done');
    assert.equal(handle.view().state, 'Draining');
    const told = await ask('funk.v1.Node/GetStatus', {});
    assert.ok(told.kind === 'done' && JSON.stringify(told.response).includes('"yourAddress":"127.0.0.1:5"'));
    assert.deepEqual(await ask('funk.v1.Node/RemoveNode', { nodeId: 'n2' }), {
      kind: 'refused',
      status: 7,
      text: 'not for you',
    });
    assert.deepEqual(await ask('funk.v1.Node/Watch', {}), {
      kind: 'refused',
      status: 12,
      text: 'unknown method funk.v1.Node/Watch',
    });
    assert.match(JSON.stringify(await ask('funk.v1.Node/Join', { addresses: 7 })), /"status":3,.*array expected/);
    assert.deepEqual(asked, ['funk.v1.Node/Drain', 'funk.v1.Node/RemoveNode', 'funk.v1.Node/Join']);
  });

  it('read only the credential headers, and reject those that gRPC could not forward', async () => {
    await using cluster = await clusterOfTwo();
    const read = new Set<string>();
    const call = (token: string): Promise<LocalResponse> => {
      const sent = (name: string): string => {
        read.add(name);
        return token;
      };
      return cluster.leader.server.callLocally({
        method: 'funk.v1.Node/GetStatus',
        request: {},
        caller: { ...caller, sent },
      });
    };
    assert.equal((await call('plain')).kind, 'done');
    assert.deepEqual([...read].sort(), ['authorization', 'token']);
    const answer = await call('é');
    assert.equal(answer.kind === 'refused' && answer.status, 3);
  });

  it('are forwarded to another node if the call names one', async () => {
    await using cluster = await clusterOfTwo();
    const ask = (node: string): Promise<LocalResponse> =>
      cluster.follower.server.callLocally({ method: 'funk.v1.Node/GetStatus', request: {}, node, caller });
    for (const name of ['n1', 'n2']) {
      const answer = await ask(name);
      assert.ok(answer.kind === 'done' && JSON.stringify(answer.response).includes(`"nodeId":"${name}"`), name);
    }
    const unknown = await ask('n9');
    assert.match(unknown.kind === 'refused' ? unknown.text : '', /n9.*it is not a known gossip member/);
  });
});
