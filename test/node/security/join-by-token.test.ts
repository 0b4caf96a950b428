import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { ConfigError } from '../../../src/config/config-error.ts';
import { resolveNodeConfig } from '../../../src/config/node-config.ts';
import { newToken } from '../../../src/io/tls/token-text.ts';
import { formatEndpoint } from '../../../src/model/endpoint.ts';
import { joinByToken, type TokenJoin } from '../../../src/node/security/join-by-token.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { RecordingLogger, type ServedNode, serve } from '../../servers/management/cluster-of-two.ts';
import { FakeAuthStore } from '../../servers/management/fake-auth-store.ts';

const open: ServedNode[] = [];
after(() => Promise.all(open.map(({ server }) => server.close())));

/** Starts a node of a new cluster, and returns its address and a join token. */
async function cluster(): Promise<{ readonly address: string; readonly token: string }> {
  const ours = new TestAuthority();
  const store = new FakeAuthStore();
  const { text: token, ...made } = newToken(ours.authority.certificate);
  const use = { kind: 'join', role: 'voter' } as const;
  store.change({ kind: 'addToken', token: { ...made, use, endsAt: Date.now() + 60_000, isForOneUse: false } });
  const issuer = { authority: ours.authority, clusterName: 'clusterfunk', gossipKeys: [], isRemoved: () => false };
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
  const served = await serve(handle, { store, identity: ours.node('n1'), issuer });
  open.push(served);
  return { address: formatEndpoint(served.server.endpoint), token };
}

function tokenJoinFor(token: string, join: readonly string[], change: Partial<TokenJoin> = {}): TokenJoin {
  const config = resolveNodeConfig({ interface: '127.0.0.1', join });
  const subject = { nodeId: 'n9', hosts: [], clusterName: config.clusterName };
  const { signal } = new AbortController();
  return { config, token, subject, logger: new RecordingLogger(), now: Date.now, signal, peers: [], ...change };
}

describe('a node with a token', () => {
  it('gets its certificate from the first responding node of the token’s cluster', async () => {
    const wanted = await cluster();
    const other = await cluster();
    const { clusterName, authority } = await joinByToken(tokenJoinFor(wanted.token, [other.address, wanted.address]));
    assert.deepEqual([clusterName, authority !== undefined], ['clusterfunk', true]);
  });

  it('fails to start if it is rejected, or if all known nodes belong to another cluster', async () => {
    const wanted = await cluster();
    const other = await cluster();
    const refused = (join: TokenJoin, text: RegExp): Promise<void> =>
      assert.rejects(joinByToken(join), (error) => error instanceof ConfigError && text.test(error.message));
    await refused(tokenJoinFor(wanted.token, [other.address]), /a different cluster than the token/);
    const join = tokenJoinFor(wanted.token, [wanted.address]);
    await refused({ ...join, subject: { ...join.subject, clusterName: 'shop' } }, /--cluster-name clusterfunk$/);
  });

  it('reports what it is waiting for, and keeps waiting until it is stopped', async () => {
    const stop = new AbortController();
    const logger = new RecordingLogger();
    logger.log = (_level, _event, fields) => stop.abort(new Error(String(fields['text'])));
    const { token } = await cluster();
    const gone = await cluster();
    await open.pop()?.server.close();
    await assert.rejects(
      joinByToken(tokenJoinFor(token, [gone.address], { signal: stop.signal, logger })),
      /ECONNREFUSED/,
    );
  });
});
