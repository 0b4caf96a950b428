/** Tests how the settings of service nodes and seeds are resolved. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readArguments } from '../../cmd/funknode/arguments.ts';
import { liveText, LiveView } from '../../cmd/funknode/live-view.ts';
import { gatherSettings, resolveSettings } from '../../cmd/funknode/settings.ts';
import { ConfigError, type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { emptyDirectoryProblem } from '../../src/config/config-error.ts';
import { seedProblems } from '../../src/config/option-table.ts';
import { idPrefixOf, seedConfig } from '../../src/config/service-node.ts';
import { FakeNodeHandle, fakeView } from '../fake-node-handle.ts';

function configOf(options: NodeOptions): NodeConfig {
  return resolveNodeConfig({ interface: '127.0.0.1', ...options });
}

function argumentsOf(line: string): ReturnType<typeof readArguments> {
  return readArguments(line.split(' '), '0.0.0');
}

function seedOf(line: string): NodeConfig {
  const { flags } = argumentsOf(line);
  const settings = gatherSettings({ flags, environment: {}, file: undefined });
  return seedConfig(resolveSettings(settings), { keepsSnapshot: true });
}

describe('a service node', () => {
  it('is a non-member, and rejects any other role', () => {
    const config = configOf({ serviceName: 'shop' });
    assert.deepEqual([config.kind, config.serviceName, config.wantsShards], ['non-member', 'shop', false]);
    assert.equal(configOf({ serviceName: 'shop', role: 'non-member' }).kind, 'non-member');
    assert.throws(() => configOf({ serviceName: 'shop', role: 'voter' }), ConfigError);
    assert.throws(() => configOf({ serviceName: 'no name' }), ConfigError);
  });

  it('opens no Raft or liveness port, and has its own ID prefix', () => {
    const config = configOf({ serviceName: 'shop' });
    assert.deepEqual([...config.doors].sort(), ['http', 'management', 'serf']);
    assert.equal(idPrefixOf(config), 'svc_');
    assert.deepEqual([configOf({}).doors.size, idPrefixOf(configOf({}))], [6, '']);
  });

  it('counts its longer ID towards the mDNS name length limit', () => {
    const clusterName = 'c'.repeat(40);
    assert.equal(configOf({ clusterName, zeroconf: true }).clusterName, clusterName);
    assert.throws(
      () => configOf({ clusterName, zeroconf: true, serviceName: 'shop' }),
      /a random node id \(20 bytes\)/,
    );
  });
});

describe('a seed', () => {
  it('accepts the flags of clusterfunk’s seed, and only gossips', () => {
    const config = seedOf(
      'seed --cluster-name x --zero-conf --node-id s1 --serf-port 7000 --serf-join-address a:1 --serf-snapshot-path f',
    );
    assert.deepEqual(
      [
        config.clusterName,
        config.zeroconf,
        config.nodeId,
        config.join,
        config.snapshot,
        config.serviceName,
        config.kind,
      ],
      ['x', true, 's1', ['a:1'], 'f', 'seed', 'non-member'],
    );
    assert.deepEqual([[...config.doors], config.endpoints.serf.bind.port], [['serf'], 7_000]);
    assert.equal(config.rejoinAfterLeave, true);
    assert.deepEqual([...seedOf('seed --http=127.0.0.1:80').doors], ['serf', 'http']);
  });

  it('can start without a cluster to join', () => {
    assert.equal(emptyDirectoryProblem(seedOf('seed')), undefined);
    assert.match(emptyDirectoryProblem(configOf({ serviceName: 'shop' })) ?? '', /needs a cluster to join/);
  });

  it('rejects settings that do not apply to it, using the name under which they were given', () => {
    const problems = seedProblems(new Map([['voters', 'FUNKNODE_VOTERS'] as const, ['nodeId', '--node-id'] as const]));
    assert.deepEqual(problems, ['FUNKNODE_VOTERS: has no effect on a seed, which only gossips']);
  });

  it('has flags that a regular node does not accept', () => {
    assert.deepEqual(argumentsOf('seed --live-view --show-all-nodes=true').seed, {
      liveView: true,
      showAllNodes: true,
    });
    assert.deepEqual(argumentsOf('seed --live-view=false').seed, { liveView: false, showAllNodes: false });
    assert.match(argumentsOf('run --live-view').unknown[0] ?? '', /can only be used with funknode seed/);
    assert.match(argumentsOf('run --http :1').unknown[0] ?? '', /--http: unknown option/);
  });
});

describe('the live view', () => {
  const members = [
    { name: 'n1' },
    { name: 'n2', status: 'failed' as const },
    { name: 'n3', tags: { 'meta.serviceName': 'evil\u001b[2J' } },
  ];
  const view = fakeView({ id: 'n1', members });

  it('shows current members, shows departed ones on request, and strips control characters', () => {
    const there = liveText({ view, now: 70_000 }, { showsAll: false, rowsMax: 10 });
    assert.match(there, /^n1 of demo: 2 present, 3 known\n\nNODE {2}STATE {2}SERVICE .*KNOWN\nn1 .* 1m\nn3 /);
    assert.doesNotMatch(there, /n2|\u001b/);
    assert.match(liveText({ view, now: 70_000 }, { showsAll: true, rowsMax: 10 }), /n2 {4}failed/);
  });

  it('fits the screen', () => {
    assert.match(liveText({ view, now: 1 }, { showsAll: true, rowsMax: 1 }), /\nand 2 more\n$/);
  });

  it('redraws once after a burst of events, and prints only changes if there is no terminal', (t) => {
    t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
    const handle = new FakeNodeHandle(view);
    const written: string[] = [];
    const shown = new LiveView(handle, { write: (text) => written.push(text) }, { showsAll: false });
    shown.start();
    for (let event = 0; event < 5; event++) handle.emit({ kind: 'leaseGained' });
    t.mock.timers.tick(1_000);
    assert.equal(written.length, 1);
    for (const name of ['n4', 'n5', 'n6']) {
      handle.change(fakeView({ id: 'n1', members: [{ name: 'n1' }, { name }] }));
      handle.emit({ kind: 'leaseGained' });
      t.mock.timers.tick(10);
    }
    t.mock.timers.tick(1_000);
    assert.equal(written.length, 2);
    assert.match(written[1] ?? '', /^n6 /m);
    shown.stop();
    assert.equal(handle.listenerCount, 0);
  });
});
