/** Tests TLS links between nodes on real sockets. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { describe, it } from 'node:test';
import type { TlsIdentity } from '../../../src/io/tls/tls-identity.ts';
import { PeerLinks } from '../../../src/io/transport/peer-links.ts';
import type { NodeProof } from '../../../src/model/security/identity.ts';
import type { MemberId } from '../../../src/model/ids.ts';
import { TestAuthority } from '../tls/test-authority.ts';

const ours = new TestAuthority();
const N1 = 'n1@0000000000000001' as MemberId;
const FRAME = Uint8Array.of(1, 2, 3);

/**
 * Sends a frame from one node to another. Returns the sender's verified identity as the receiver sees it, or the reason
 * that delivery failed.
 */
async function sent(
  to: TlsIdentity | undefined,
  from: TlsIdentity | undefined,
  whileOpen: () => void = () => undefined,
): Promise<NodeProof | string | undefined> {
  const heard = new EventEmitter();
  const outcome = once(heard, 'told') as Promise<[NodeProof | string | undefined]>;
  await using receiver = new PeerLinks(
    {
      frame: (bytes, proof) => void heard.emit('told', bytes.length === 0 ? 'malformed' : proof),
      unreachable: () => undefined,
    },
    () => performance.now(),
    to,
  );
  const at = await receiver.listen({ host: '127.0.0.1', port: 0 });
  whileOpen();
  await using sender = new PeerLinks(
    { frame: () => undefined, unreachable: () => void heard.emit('told', 'unreachable') },
    () => performance.now(),
    from,
  );
  sender.send(N1, at, FRAME);
  return (await outcome)[0];
}

describe('links between secured nodes', () => {
  it('deliver frames with the sender’s verified identity', async () => {
    const proof = await sent(ours.node('n1'), ours.node('n2', 'non-voter'));
    assert.deepEqual(proof, { nodeId: 'n2', role: 'non-voter' });
  });

  it('reject user, foreign-CA and expired certificates', async () => {
    const foreign = new TestAuthority(ours.domain);
    for (const from of [ours.user('root'), foreign.node('n2'), ours.node('n2', 'voter', { lifetimeMs: -1_000 })])
      assert.equal(await sent(ours.node('n1'), from), 'unreachable');
  });

  it('reject connections without TLS, and do not connect to nodes without TLS', async () => {
    assert.equal(await sent(ours.node('n1'), undefined), 'malformed');
    assert.equal(await sent(undefined, ours.node('n1')), 'malformed');
  });

  it('work in both directions while a plain cluster is being secured', async () => {
    const sending = ours.node('n1');
    const accepting = ours.node('n2');
    sending.setPlaintextMode('sent');
    accepting.setPlaintextMode('accepted');
    assert.equal(await sent(accepting, undefined), undefined);
    assert.equal(await sent(accepting, sending), undefined);
    assert.deepEqual(await sent(sending, accepting), { nodeId: 'n2', role: 'voter' });
  });

  it('switch to TLS while open, and close when plain connections are disallowed', async () => {
    const n1 = ours.node('n1');
    const n2 = ours.node('n2');
    for (const node of [n1, n2]) node.setPlaintextMode('sent');
    const heard = new EventEmitter();
    const next = async (): Promise<unknown> => (await once(heard, 'told'))[0];
    const now = (): number => performance.now();
    const quiet = { frame: () => undefined, unreachable: () => undefined };
    const told = { ...quiet, frame: (_: Uint8Array, proof?: NodeProof) => void heard.emit('told', proof?.nodeId) };
    await using receiver = new PeerLinks(told, now, n1);
    const at = await receiver.listen({ host: '127.0.0.1', port: 0 });
    await using sender = new PeerLinks(
      { ...quiet, unreachable: () => void heard.emit('told', 'unreachable') },
      now,
      n2,
    );
    sender.send(N1, at, FRAME);
    assert.equal(await next(), undefined);
    n1.setPlaintextMode('refused');
    assert.equal(await next(), 'unreachable');
    n2.setPlaintextMode('accepted');
    sender.send(N1, at, FRAME);
    assert.equal(await next(), 'n2');
  });

  it('use a renewed certificate for new connections', async () => {
    const renewed = ours.node('n1', 'voter', { lifetimeMs: -1_000 });
    assert.equal(await sent(renewed, ours.node('n2')), 'unreachable');
    const whileOpen = (): void => renewed.replace(ours.node('n1').material);
    assert.deepEqual(await sent(renewed, ours.node('n2'), whileOpen), { nodeId: 'n2', role: 'voter' });
  });

  it('tell browsers that the port uses TLS', async () => {
    await using receiver = new PeerLinks(
      { frame: () => undefined, unreachable: () => undefined },
      () => performance.now(),
      ours.node('n1'),
    );
    const { port } = await receiver.listen({ host: '127.0.0.1', port: 0 });
    const socket = connect(port, '127.0.0.1');
    socket.write('GET / HTTP/1.1\r\nHost: n1\r\n\r\n');
    let answer = '';
    for await (const bytes of socket) answer += String(bytes);
    assert.match(answer, /^HTTP\/1.1 400 .*this port speaks TLS/s);
  });
});

it('gives up on a silent peer, and counts the messages that it cannot send', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const silent = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  t.after(() => silent.close());
  const at = { host: '127.0.0.1', port: (silent.address() as AddressInfo).port };
  const unreachable: MemberId[] = [];
  let now = 0;
  const advance = (ms: number): void => {
    for (const end = now + ms; now < end;) {
      now += 50;
      t.mock.timers.tick(50);
    }
  };
  await using links = new PeerLinks(
    { frame: () => undefined, unreachable: (peer) => void unreachable.push(peer) },
    () => now,
  );
  links.send(N1, at, FRAME);
  advance(750);
  assert.deepEqual(unreachable, [N1]);
  links.send(N1, at, FRAME);
  assert.deepEqual(links.stats.sendFailures, { n1: 1 });
});
