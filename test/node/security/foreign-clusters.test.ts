import assert from 'node:assert/strict';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import type { TlsIdentity } from '../../../src/io/tls/tls-identity.ts';
import { formatEndpoint } from '../../../src/model/endpoint.ts';
import { processWarningLogger } from '../../../src/node/library/operator-warnings.ts';
import { ForeignClusters } from '../../../src/node/security/foreign-clusters.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { RecordingLogger, type ServedNode, serve } from '../../servers/management/cluster-of-two.ts';

const ours = new TestAuthority();

function nodeWith(identity: TlsIdentity | undefined): Promise<ServedNode> {
  return serve(new FakeNodeHandle(fakeView({ id: 'n9' })), identity && { identity });
}

describe('a second cluster with the same name', () => {
  it('is reported once with a suggested fix, whether or not it is secured, and a node of the same cluster is not', async () => {
    const nodes = await Promise.all([
      nodeWith(new TestAuthority().node('n9')),
      nodeWith(undefined),
      nodeWith(ours.node('n2')),
    ]);
    const log = new RecordingLogger();
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
    const identity = ours.node('n1');
    using clusters = new ForeignClusters({ handle, identity, logger: log, now: Date.now, graceMs: 0 });
    // The watcher's timers do not keep the process alive.
    const patience = setTimeout(() => assert.fail('the clusters were not noticed'), 60_000);
    const endpoints = nodes.map(({ server }) => server.endpoint);
    const bothNamed = new Promise<void>((resolve) => {
      const keep = log.log.bind(log);
      log.log = (...line) => {
        keep(...line);
        if (log.lines.length === 2) resolve();
      };
    });
    clusters.heard(endpoints);
    clusters.heard(endpoints);
    await bothNamed;
    clearTimeout(patience);
    const texts = log.lines.map(({ fields }) => String(Reflect.get(fields, 'text'))).sort();
    const [secured, plain] = nodes.map(({ server }) => formatEndpoint(server.endpoint));
    assert.ok(
      texts.some((text) =>
        text.startsWith(`${secured} belongs to another cluster named demo, which was secured separately`),
      ),
    );
    assert.ok(
      texts.some((text) =>
        text.startsWith(`${plain} belongs to another cluster named demo, which is not secured. Keep`),
      ),
    );
    for (const { server } of nodes) await server.close();
    assert.equal(log.lines.length, 2);
  });

  it('is reported as a process warning when the application has no logger', async (t) => {
    const { server } = await nodeWith(new TestAuthority().node('n9'));
    t.after(() => server.close());
    const handle = new FakeNodeHandle(fakeView({ id: 'n1' }));
    const options = { handle, identity: ours.node('n1'), logger: processWarningLogger(), now: Date.now, graceMs: 0 };
    using clusters = new ForeignClusters(options);
    clusters.heard([server.endpoint]);
    const signal = AbortSignal.timeout(60_000);
    let warning = new Error('none yet');
    while (warning.name !== 'FunknodeWarning') [warning] = (await once(process, 'warning', { signal })) as [Error];
    assert.match(warning.message, /another cluster named demo/);
  });
});
