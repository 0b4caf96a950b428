import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { chmodSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { ConfigError } from '../../../src/config/config-error.ts';
import { resolveNodeConfig } from '../../../src/config/node-config.ts';
import { certificatesIn, IdentityDirectory, IdentityFolderError } from '../../../src/io/tls/identity-directory.ts';
import { newToken } from '../../../src/io/tls/token-text.ts';
import type { ClusterId, NodeId } from '../../../src/model/ids.ts';
import { type Configuration, EMPTY_CONFIGURATION } from '../../../src/model/cluster/log.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { openSecurity, type SecurityStart } from '../../../src/node/security/open-security.ts';
import { saveRound } from '../../../src/node/security/secure-rounds.ts';
import { fakeMemberId } from '../../fake-node-handle.ts';
import { TestAuthority } from '../../io/tls/test-authority.ts';
import { RecordingLogger } from '../../servers/management/cluster-of-two.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { skipOnWindows } from '../../tools/platform-needs.ts';

const DAY_MS = 86_400_000;
const base = tempDir('identity');
const settings = resolveNodeConfig({ interface: '127.0.0.1' });
const log = new RecordingLogger();

function securityStartFor(name: string, change: Partial<SecurityStart> = {}): SecurityStart {
  return {
    config: { ...settings, secure: true },
    nodeId: 'n1' as NodeId,
    dataDir: join(base, name),
    clusterId: undefined,
    logger: log,
    now: Date.now,
    signal: new AbortController().signal,
    configuration: undefined,
    peers: [],
    ...change,
  };
}

function only(voter: string): Configuration {
  return { ...EMPTY_CONFIGURATION, voters: [fakeMemberId(voter)] };
}

async function refused(start: SecurityStart, text: RegExp): Promise<void> {
  await assert.rejects(openSecurity(start), (error) => error instanceof ConfigError && text.test(error.message));
}

describe('a node’s identity', () => {
  it('is required for listening on an https URL', async () => {
    const url = 'https://127.0.0.1:2379';
    for (const options of [{ clientEndpoint: url }, { httpEndpoint: url }, { extraClientEndpoints: [url] }]) {
      const config = resolveNodeConfig({ interface: '127.0.0.1', ...options });
      await refused(securityStartFor('no-tls', { config }), /https:.*2379 requires TLS, but this node has no cert/);
      await openSecurity(securityStartFor('tls'));
      assert.notEqual(await openSecurity(securityStartFor('tls', { config })), undefined);
    }
  });

  it('is created once for a new cluster, and loaded on later starts with or without the option', async () => {
    const first = await openSecurity(securityStartFor('made'));
    const [own] = first?.identity.material.certificate.split(/(?<=END CERTIFICATE-----\n)/) ?? [];
    assert.match(new X509Certificate(own ?? '').subjectAltName ?? '', /\/node\/voter\/n1,/);
    assert.deepEqual([first?.config.bootstrap, first?.keys.signing !== undefined], [true, true]);
    const later = securityStartFor('made', { config: settings, clusterId: 'c'.repeat(22) as ClusterId });
    const second = await openSecurity(later);
    assert.deepEqual(second?.identity.material, first?.identity.material);
    assert.deepEqual(second?.keys.signing, first?.keys.signing);
    assert.equal(second?.config.bootstrap, false);
    assert.equal(second?.config.keyringFile, join(base, 'made/tls/gossip-keys.json'));
    assert.equal(await openSecurity(securityStartFor('plain', { config: settings })), undefined);
  });

  it('creates a cluster after an interrupted first start, but not after a member has lost its log', async () => {
    const bootstraps = async (options: Partial<SecurityStart['config']>): Promise<boolean | undefined> => {
      const config = { ...settings, secure: true, ...options };
      return (await openSecurity(securityStartFor('emptied', { config })))?.config.bootstrap;
    };
    const first = await openSecurity(securityStartFor('emptied'));
    assert.equal(await bootstraps({}), true);
    assert.equal(await bootstraps({ join: ['127.0.0.1:1'] }), false);
    first?.directory?.finish();
    assert.equal(await bootstraps({ join: ['127.0.0.1:1'] }), false);
    assert.equal(await bootstraps({ zeroconf: true }), false);
    assert.equal(await bootstraps({ bootstrap: true }), true);
    await refused(securityStartFor('emptied'), /secure: this node has a certificate .* but no log.*use --join/);
  });

  it('is stored in private files, and startup restores their permissions and logs it', {
    skip: skipOnWindows('file modes'),
  }, async () => {
    await openSecurity(securityStartFor('open'));
    const path = join(base, 'open/tls/node.pem');
    assert.deepEqual([statSync(path).mode & 0o777, statSync(join(base, 'open/tls')).mode & 0o777], [0o600, 0o700]);
    chmodSync(path, 0o644);
    log.lines.length = 0;
    await openSecurity(securityStartFor('open'));
    assert.equal(statSync(path).mode & 0o777, 0o600);
    assert.match(JSON.stringify(log.lines), /other users of this machine could read or write it/);
  });

  it("does not count a pod's fsGroup as other users, but any other access", {
    skip: skipOnWindows('file modes'),
  }, async (t) => {
    await openSecurity(securityStartFor('pod'));
    const path = join(base, 'pod/tls/node.pem');
    const { gid } = statSync(path);
    const warns = async (mode: number, isPod: boolean, groups: readonly number[]): Promise<boolean> => {
      t.mock.property(process, 'env', isPod ? { KUBERNETES_SERVICE_HOST: '10.96.0.1' } : {});
      t.mock.property(process, 'getgroups', () => [...groups]);
      chmodSync(path, mode);
      log.lines.length = 0;
      await openSecurity(securityStartFor('pod'));
      t.mock.reset();
      assert.equal(statSync(path).mode & 0o777, 0o600);
      return JSON.stringify(log.lines).includes('contains secrets');
    };
    assert.equal(await warns(0o660, true, [gid]), false);
    assert.equal(await warns(0o664, true, [gid]), true);
    assert.equal(await warns(0o660, true, [gid + 1]), true);
    assert.equal(await warns(0o660, false, [gid]), true);
  });

  it('is valid for the names in --console-name', async () => {
    const tooMany = Array.from({ length: 33 }, (_, at) => `name-${at}`);
    assert.throws(() => resolveNodeConfig({ interface: '127.0.0.1', consoleName: tooMany }), /more than 32 names/);
    const names = ['membership-client', 'membership-client.shop.svc.cluster.local'];
    for (const [at, options] of [{ secure: true }, { secret: 'k3Jx9vQ2mL7pW4zR8tY1uB6nC5eH0aDf' }].entries()) {
      const config = resolveNodeConfig({ interface: '127.0.0.1', consoleName: names, ...options });
      const security = await openSecurity(securityStartFor(`named-${at}`, { config }));
      const certificate = new X509Certificate(security?.identity.material.certificate ?? '');
      for (const name of names) assert.equal(certificate.checkHost(name), name);
    }
  });

  it('still accepts plaintext if the Raft group has another node whose address has not been saved yet', async () => {
    const clusterId = 'c'.repeat(22) as ClusterId;
    const others = [fakeMemberId('n2')];
    const groups = [only('n2'), { ...only('n1'), learners: others }, { ...only('n1'), votersOutgoing: others }];
    for (const [at, configuration] of groups.entries()) {
      const security = await openSecurity(securityStartFor(`pair-${at}`, { clusterId, configuration }));
      assert.equal(security?.identity.plain, 'sent');
    }
  });

  it('is created for the cluster that the node already has data for, and waits for the other nodes', async () => {
    const clusterId = 'c'.repeat(22) as ClusterId;
    const alone = await openSecurity(securityStartFor('alone', { clusterId, configuration: only('n1') }));
    assert.deepEqual([alone?.config.bootstrap, alone?.isUnfinished, alone?.identity.plain], [false, true, 'refused']);
    // These are the options that the node is normally started with.
    const config = { ...settings, secure: true, join: ['127.0.0.1:1'], bootstrapExpect: 3 };
    const again = async (): Promise<readonly unknown[]> => {
      const { identity, config: used } = (await openSecurity(securityStartFor('running', { clusterId, config }))) ?? {};
      return [identity?.plain, used?.gossipVerifyIncoming, used?.gossipVerifyOutgoing];
    };
    assert.deepEqual(
      [await again(), await again()],
      [
        ['sent', false, false],
        ['sent', false, false],
      ],
    );
    saveRound(join(base, 'running'), 'accepted');
    assert.deepEqual(await again(), ['accepted', false, true]);
    saveRound(join(base, 'running'), 'refused');
    assert.deepEqual(await again(), ['refused', true, true]);
  });

  it('is reissued after it has expired if the node has the CA key', async () => {
    const first = await openSecurity(securityStartFor('ended'));
    const now = (): number => Date.now() + 200 * DAY_MS;
    const second = await openSecurity(securityStartFor('ended', { now }));
    assert.notEqual(second?.identity.material.certificate, first?.identity.material.certificate);
    assert.deepEqual(new IdentityDirectory(join(base, 'ended')).read()?.material, second?.identity.material);
  });

  it('waits for the clock to be set, and logs that it is waiting', async () => {
    await openSecurity(securityStartFor('clock'));
    let now = 60_000;
    const said: string[] = [];
    const log: Logger['log'] = (_level, _event, { text }) => {
      said.push(String(text));
      now = Date.now();
    };
    const logger: Logger = { log, child: () => logger };
    assert.ok((await openSecurity(securityStartFor('clock', { now: () => now, logger }))) !== undefined);
    assert.match(said.join(), /^this machine's clock shows 1970-01-01T.* waiting until the clock is set$/);
  });

  it('is usable immediately after a clock that was three days ahead is corrected', async () => {
    await openSecurity(securityStartFor('ahead', { now: () => Date.now() + 3 * DAY_MS }));
    const security = await openSecurity(securityStartFor('ahead', { signal: AbortSignal.abort() }));
    const chain = certificatesIn(security?.identity.material.certificate ?? '');
    assert.deepEqual(
      chain.map((pem) => Date.parse(new X509Certificate(pem).validFrom) < Date.now()),
      [true, true],
    );
  });

  it('suggests a fix when the clock is plausible but the CA is not valid yet', async () => {
    await openSecurity(securityStartFor('far-ahead', { now: () => Date.now() + 1_000 * DAY_MS }));
    const logger = new RecordingLogger();
    await assert.rejects(openSecurity(securityStartFor('far-ahead', { logger, signal: AbortSignal.abort() })), /abort/);
    assert.match(
      JSON.stringify(logger.lines),
      /whose clock was ahead: wait until \d{4}-.*, or stop all nodes, move tls\//,
    );
  });

  it('is rejected with a suggested fix when it does not match the configuration', async () => {
    await openSecurity(securityStartFor('other'));
    const token = newToken(new TestAuthority().authority.certificate).text;
    await refused(
      securityStartFor('other', { nodeId: 'n2' as NodeId }),
      /contains a certificate for n1, but this node is n2: move/,
    );
    await refused(
      securityStartFor('other', { config: { ...settings, token } }),
      /a different cluster than .*other[\\/]tls/,
    );
    const joining = { ...settings, secure: true, join: ['127.0.0.1:1'] };
    await refused(
      securityStartFor('new', { config: joining }),
      /secure: this option would create a new cluster.*: to join .* use --token/,
    );
    await refused(
      securityStartFor('new', { config: { ...joining, join: [], bootstrapExpect: 3 } }),
      /secure: cannot be combined/,
    );
    await refused(
      securityStartFor('new', { config: { ...settings, plainConnections: 'sent' } }),
      /has no certificate yet/,
    );
    await refused(
      securityStartFor('new', { config: { ...settings, token: 'hunter2' } }),
      /neither a token.*\(ENOENT\)$/,
    );
    await refused(
      securityStartFor('new', { config: { ...settings, token: token.slice(0, 60) } }),
      /token: the value is truncated/,
    );
    writeFileSync(join(base, 'other/tls/node.pem'), 'x');
    await assert.rejects(openSecurity(securityStartFor('other')), IdentityFolderError);
  });
});
