/** Tests a unary method whose handler returns plain values. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeId, Term } from '../../../src/model/ids.ts';
import { decodeMessage, encodeMessage } from '../../../src/wire/etcd/message-codec.ts';
import { EtcdError } from '../../../src/servers/etcd-api/etcd-error.ts';
import { ReplyHeader } from '../../../src/servers/etcd-api/reply-header.ts';
import { type Service, type ServiceContext, unary } from '../../../src/servers/etcd-api/service.ts';
import { FakeCall } from './fake-call.ts';

const PATH = '/etcdserverpb.Cluster/MemberRemove';
const header = new ReplyHeader({ id: 'a' as NodeId, clusterId: undefined, term: 4 as Term });

function membersService(context: Pick<ServiceContext, 'header'>): Service {
  return unary(PATH, async ({ ID }) => {
    if (ID === '0') throw new EtcdError('notFound', 'etcdserver: member not found');
    return { header: context.header.at(9), members: [{ ID, name: 'a' }] };
  });
}

async function ask(bytes: Uint8Array): Promise<FakeCall> {
  const call = new FakeCall();
  const method = membersService({ header })[PATH];
  assert(method?.kind === 'unary');
  method.handle(call, bytes);
  await call.status;
  return call;
}

test('a request receives either a response message or an error that states the cause', async () => {
  const ID = '18446744073709551615';
  const call = await ask(encodeMessage('etcdserverpb.MemberRemoveRequest', { ID }));
  const reply = decodeMessage('etcdserverpb.MemberRemoveResponse', call.sent[0] as Uint8Array);
  assert.deepEqual(
    reply.members.map((member) => [member.ID, member.name]),
    [[ID, 'a']],
  );
  assert.deepEqual(reply.header, header.at(9));
  const unknown = await ask(new Uint8Array(0));
  assert.deepEqual(await unknown.status, { code: 5, message: 'etcdserver: member not found' });
  const broken = await ask(Uint8Array.of(8));
  assert.deepEqual(await broken.status, {
    code: 13,
    message: 'grpc: error unmarshalling request: proto: unexpected EOF',
  });
});
