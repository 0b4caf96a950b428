/** Tests how gossip profiles and tuning options reach the cores, and which combinations are rejected. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { NodeId, DataId } from '../../src/model/ids.ts';
import { toClusterConfig } from '../../src/config/cluster-config.ts';
import type { Host } from '../../src/config/host-interface.ts';
import { OPTION_KEYS, optionMeta } from '../../src/config/option-table.ts';
import { ConfigError, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { type SerfConfig, serfConfig, validateSerfConfig } from '../../src/core/serf/config.ts';
import type { SwimProfile } from '../../src/core/swim/config.ts';

const HOST: Host = { interfaces: {}, routes: '', stateHome: '/state' };
const START = { startedAt: 0, startedWallMs: 0, hasReleaseHook: false, hasAcquireHook: false, startsLoading: false };
const GOSSIP = { host: '127.0.0.1', port: 7946 };

function serfOf(options: NodeOptions): SerfConfig {
  const config = resolveNodeConfig({ bootstrap: true, ...options }, { host: HOST });
  return toClusterConfig(config, { nodeId: 'a' as NodeId, dataId: 's' as DataId }, GOSSIP, START).serf;
}

function problemsOf(options: NodeOptions): readonly string[] {
  try {
    resolveNodeConfig({ bootstrap: true, ...options }, { host: HOST });
    return [];
  } catch (error) {
    assert.ok(error instanceof ConfigError);
    assert.equal(error.exitCode, 78);
    return error.problems;
  }
}

describe('gossip tuning options', () => {
  it('default to the values of the profile', () => {
    for (const profile of ['lan', 'wan', 'local'] as const satisfies readonly SwimProfile[])
      assert.deepEqual(serfOf({ profile }), serfConfig({ swim: { name: 'a', advertise: GOSSIP } }, profile));
    assert.equal(serfOf({}).swim.probeIntervalMs, 1_000);
    assert.equal(serfOf({ profile: 'wan' }).swim.suspicionMult, 6);
    assert.equal(serfOf({ profile: 'local' }).swim.probeTimeoutMs, 200);
  });

  it('each change exactly one distinct setting of the core', () => {
    const before = serfOf({});
    const keys = OPTION_KEYS.filter((key) => optionMeta(key).group === 'Gossip' && optionMeta(key).isAdvanced === true);
    assert.equal(keys.length, 39);
    const flat = (config: SerfConfig): ReadonlyMap<string, unknown> =>
      new Map(
        [...Object.entries(config), ...Object.entries(config.swim)].filter(([, value]) => typeof value !== 'object'),
      );
    const reached = new Set<string>();
    for (const key of keys) {
      const { valueName } = optionMeta(key);
      const numeric = valueName === 'duration' ? 999 : valueName === 'bytes' ? 333 : 4;
      const special: Readonly<Record<string, unknown>> = {
        probeTimeout: 499,
        maxQueueDepth: 150,
        suspicionMult: 5,
        tagsSizeLimit: 600,
        retransmitMult: 5,
        udpBufferSize: 1_500,
        eventBuffer: 20,
        queryBuffer: 20,
      };
      const value = valueName === undefined ? key !== 'gossipCompression' : (special[key] ?? numeric);
      const config = serfOf({ [key]: value });
      const changed = [...flat(config)].filter(([name, now]) => flat(before).get(name) !== now).map(([name]) => name);
      const expected = key === 'broadcastTimeout' ? 2 : 1;
      assert.equal(changed.length, expected, `${key} changes ${changed.join(', ')}`);
      for (const name of changed) reached.add(name);
      assert.deepEqual(validateSerfConfig(config), []);
    }
    assert.equal(reached.size, 40);
  });

  it('report all problems together, with the conflicting names and values', () => {
    assert.deepEqual(problemsOf({ probeTimeout: '2s', gossipNodes: 0, maxQueueDepth: 100, pushPullInterval: '10ms' }), [
      'gossipNodes: 0 is not a whole number from 1 to 64',
      'probeTimeout (2s) must be shorter than probeInterval (1s, from profile lan)',
      'queueDepthWarning (128, from profile lan) must be at most maxQueueDepth (100): a queue never grows longer than that',
      'pushPullInterval (10ms) must be at least gossipInterval (200ms, from profile lan), or 0ms to disable it',
    ]);
    assert.deepEqual(problemsOf({ profile: 'wan', probeInterval: '3s' }), [
      'probeTimeout (3s, from profile wan) must be shorter than probeInterval (3s)',
    ]);
    assert.deepEqual(problemsOf({ gossipInterval: '10.5ms' }), [
      'gossipInterval: "10.5ms" is not a duration from 5ms to 60s (it must be a whole number of milliseconds)',
    ]);
    assert.deepEqual(problemsOf({ pushPullInterval: '0ms', profile: 'local' }), []);
    assert.deepEqual(problemsOf({ udpBufferSize: 1_100, userEventSizeLimit: 2_000 }), [
      'userEventSizeLimit (2000) must be at least 100 below udpBufferSize (1100)',
      'querySizeLimit (1024, from profile lan) must be at least 100 below udpBufferSize (1100)',
    ]);
    assert.deepEqual(problemsOf({ udpBufferSize: 9_400, userEventSizeLimit: 9_216, querySizeLimit: 9_216 }), []);
  });

  it("restrict gossip to the allowed networks, which must include the node's own", () => {
    const { networksAllowed } = serfOf({ cidrsAllowed: '127.0.0.0/8, fd00::/8' }).swim;
    assert.deepEqual(
      networksAllowed.map(({ address, bits }) => `${address.length}/${bits}`),
      ['4/8', '16/8'],
    );
    assert.deepEqual(problemsOf({ cidrsAllowed: ['10.0.0.0/8', '10.0.0.0'] }), [
      'cidrsAllowed: "10.0.0.0/8,10.0.0.0" is not a network in CIDR notation, or a comma-separated list ("10.0.0.0" is not a network)',
    ]);
    assert.deepEqual(problemsOf({ cidrsAllowed: ['10.0.0.0/8'] }), [
      "cidrsAllowed: 127.0.0.1, this node's gossip address, is not in any of these networks",
    ]);
  });
});
