/** Helpers that call a node's etcd service directly, without a server. */
import assert from 'node:assert/strict';
import { METHODS, type Messages, type Methods } from '../../../src/gen/etcd-messages.ts';
import { decodeMessage, encodeMessage, type MessageInit } from '../../../src/wire/etcd/message-codec.ts';
import { MessageWriter } from '../../../src/wire/etcd/message-writer.ts';
import { ReplyHeader } from '../../../src/servers/etcd-api/reply-header.ts';
import type { Service, ServiceContext } from '../../../src/servers/etcd-api/service.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { FAKE_LOGINS } from './fake-logins.ts';
import { FakeCall } from './fake-call.ts';
import { FakeStoreAccess } from './fake-store-access.ts';

export interface FakeContext extends ServiceContext {
  readonly handle: FakeNodeHandle;
  readonly store: FakeStoreAccess;
}

/** Creates a context for n1, which leads n2 and n3 unless another handle is passed. */
export function createFakeContext(
  handle: FakeNodeHandle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' })),
  store: FakeStoreAccess = new FakeStoreAccess(),
): FakeContext {
  return { handle, store, header: new ReplyHeader(handle.view()), writer: new MessageWriter(), logins: FAKE_LOGINS };
}

/** Returns the replies, or the error as `code message`. */
export async function replies<Path extends keyof Methods>(
  service: Service,
  path: Path,
  request: MessageInit<Messages[Methods[Path]['request']]>,
  metadata: Readonly<Record<string, string>> = {},
): Promise<Messages[Methods[Path]['response']][] | string> {
  const method = service[path];
  assert(method?.kind === 'unary', `${path} is served`);
  const call = new FakeCall(metadata);
  method.handle(call, encodeMessage(METHODS[path].request, request as never));
  const { code, message } = await call.status;
  return code === 0
    ? call.sent.map((bytes) => decodeMessage(METHODS[path].response, bytes) as Messages[Methods[Path]['response']])
    : `${code} ${message.replace('etcdserver: ', '')}`;
}

/** Returns the call's single reply. */
export async function reply<Path extends keyof Methods>(
  service: Service,
  path: Path,
  request: MessageInit<Messages[Methods[Path]['request']]>,
): Promise<Messages[Methods[Path]['response']]> {
  const all = await replies(service, path, request);
  assert(typeof all !== 'string', `${path}: ${String(all)}`);
  assert.equal(all.length, 1);
  return all[0] as Messages[Methods[Path]['response']];
}
