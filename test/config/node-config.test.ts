import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import type { NetworkInterfaceInfo } from 'node:os';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Host } from '../../src/config/host-interface.ts';
import { nearestName } from '../../src/config/nearest-name.ts';
import { OPTION_KEYS, optionMeta, optionName, readOption } from '../../src/config/option-table.ts';
import {
  ConfigError,
  configWarnings,
  type NodeConfig,
  type NodeOptions,
  resolveNodeConfig,
} from '../../src/config/node-config.ts';
import { emptyDirectoryProblem } from '../../src/config/config-error.ts';
import { OPTIONS_PAGE, optionsPage } from '../tools/options-page.ts';

const v4 = (address: string, internal = false): NetworkInterfaceInfo => ({
  address,
  netmask: '255.255.255.0',
  family: 'IPv4',
  mac: '00:00:00:00:00:00',
  internal,
  cidr: `${address}/24`,
});
const ROUTES = `Iface Destination Gateway Flags RefCnt Use Metric Mask MTU Window IRTT
docker0 000011AC 00000000 0001 0 0 0 0000FFFF 0 0 0
wlan0 00000000 0102A8C0 0003 0 0 600 00000000 0 0 0
eth0 00000000 0101A8C0 0003 0 0 100 00000000 0 0 0
`;
const HOST: Host = {
  interfaces: {
    lo: [v4('127.0.0.1', true), { ...v4('::1', true), family: 'IPv6', scopeid: 0 }],
    docker0: [v4('172.17.0.1')],
    eth0: [{ ...v4('fe80::5'), family: 'IPv6', scopeid: 2 }, v4('192.168.1.5')],
  },
  routes: ROUTES,
  stateHome: '/state',
};

function resolve(options: NodeOptions): NodeConfig {
  return resolveNodeConfig(options, { host: HOST });
}

function problemsOf(options: Readonly<Record<string, unknown>>): readonly string[] {
  try {
    resolveNodeConfig(options as NodeOptions, { host: HOST });
  } catch (error) {
    assert.ok(error instanceof ConfigError);
    assert.equal(error.exitCode, 78);
    assert.equal(error.code, 'FUNK_BAD_CONFIG');
    return error.problems;
  }
  return [];
}

describe('a standalone etcd', () => {
  const etcdEndpoints = 'http://e1:2379, http://e2:2379/';

  it('is configured with one or more endpoints, and stores all keys under the cluster name', () => {
    assert.deepEqual(resolve({ etcdEndpoints, clusterName: 'shop', etcdLease: '5s' }).etcd, {
      endpoints: ['http://e1:2379', 'http://e2:2379'],
      prefix: '/funknode/shop',
      ttlSeconds: 5,
      caFile: undefined,
      certFile: undefined,
      keyFile: undefined,
    });
    assert.equal(resolve({ etcdEndpoints, etcdPrefix: 'a/b' }).etcd?.prefix, 'a/b');
    assert.equal(resolve({}).etcd, undefined);
    assert.equal(resolve({ etcdEndpoints, etcdPrefix: 'a', role: 'non-member' }).etcd, undefined);
  });

  it('is required by the etcd options, and excludes incompatible options', () => {
    const said = (options: NodeOptions): string => problemsOf({ ...options }).join('\n');
    assert.match(said({ etcdPrefix: '/x' }), /^etcdPrefix: requires etcdEndpoints$/);
    assert.match(said({ etcdEndpoints: 'e1:2379' }), /"e1:2379" is not http:\/\/host:port or https/);
    assert.match(said({ etcdEndpoints: ['http://e1:2379', 'https://e2:2379'] }), /either http or https/);
    assert.match(said({ etcdEndpoints, bootstrap: true }), /^bootstrap: cannot be used with etcdEndpoints/);
    assert.match(
      said({ etcdEndpoints, leaseReads: true, hostsNeverSuspend: true }),
      /^leaseReads: cannot be used with/,
    );
    assert.match(said({ etcdEndpoints, etcdLease: '2500ms' }), /^etcdLease: 2500ms is not valid, .*whole seconds/);
    assert.match(said({ etcdEndpoints, etcdCaFile: 'ca.pem' }), /requires https/);
    assert.match(said({ etcdEndpoints: 'https://e1:2379', etcdCertFile: 'c.pem' }), /both or neither/);
    assert.match(said({ etcdEndpoints, etcdPrefix: 'a//b' }), /"a\/\/b" is not a "\/"-separated path/);
  });
});

describe('reads under the leader lease', () => {
  it('are rejected unless hostsNeverSuspend is set', () => {
    assert.match(problemsOf({ leaseReads: true }).join(), /^leaseReads: requires hostsNeverSuspend/);
    assert.equal(resolve({ leaseReads: true, hostsNeverSuspend: true }).leaseReads, true);
    assert.equal(resolve({ hostsNeverSuspend: true }).leaseReads, false);
  });
});

describe('settings', () => {
  it('are complete when no option is set', () => {
    const config = resolve({});
    assert.deepEqual(
      [config.clusterName, config.kind, config.voters, config.shards, config.leaseMs, config.clockDrift],
      ['clusterfunk', 'voter', 5, 10_000, 2_700, 0.02],
    );
    assert.deepEqual([config.ackTimeoutMs, config.livenessIntervalMs, config.livenessRetries], [500, 150, 3]);
    assert.deepEqual(
      [config.autoJoin, config.zeroconf, config.inMemory, config.wantsShards],
      [true, false, false, true],
    );
    assert.equal(config.nodeId, undefined);
    assert.equal(config.dataRoot, '/state');
    assert.deepEqual(config.endpoints.serf, {
      bind: { host: '192.168.1.5', port: 7946 },
      isPortSet: false,
      advertise: { host: '192.168.1.5', port: 0 },
      follows: { bind: true, advertise: true },
    });
  });

  it('have a valid default for every option', () => {
    for (const key of OPTION_KEYS) {
      const read = readOption(key, undefined);
      assert.ok('value' in read, `${key}: ${'problem' in read ? read.problem : ''}`);
      assert.ok(optionMeta(key).text.length > 0 && !optionMeta(key).text.endsWith('.'), optionName(key));
    }
  });

  it('split a list of tags, but not a URL or a JSON value that contains a comma', () => {
    const mongo = 'mongodb://a:27017,b:27017/shop?replicaSet=rs0';
    const lists: readonly Readonly<Record<string, string>>[] = [
      { db: mongo },
      { db: 'a:27017,b:27017/shop?replicaSet=rs0' },
      { url: 'http://a', 'r&d': 'yes' },
      { zone: 'a', db: `${mongo}&readPreferenceTags=dc:ny,rack:1&w=1`, 'app.kubernetes.io/name': 'x' },
      { db: 'jdbc:sqlserver://a,b;databaseName=shop', 'aws:autoscaling:groupName': 'web' },
      { url: 'http://a/?x=1', 'ready?': 'yes', 'example.com/team': 'a,b' },
      { team: 'a', 'r&d': 'yes', json: '{"a":1,"b":"x=y"}', zone: 'b' },
    ];
    for (const tags of lists) {
      const tag = [
        Object.entries(tags)
          .map(([key, value]) => `${key}=${value}`)
          .join(),
      ];
      assert.deepEqual(Object.fromEntries(resolve({ tag }).tags), tags);
    }
  });

  it('accept both strings from flags and typed values from programs', () => {
    const texts = {
      lease: '2s',
      voters: '3',
      zeroconf: 'true',
      join: 'a:1,b',
      tag: 'zone=a,note=x,y',
      clockDrift: '5%',
    };
    const values = { lease: 2000, voters: 3, zeroconf: true, join: ['a:1', 'b'], tag: { zone: 'a', note: 'x,y' } };
    const fromTexts = resolveNodeConfig(texts as unknown as NodeOptions, { host: HOST });
    assert.deepEqual(fromTexts, resolve({ ...values, clockDrift: 0.05 }));
    assert.deepEqual(
      [...fromTexts.tags],
      [
        ['zone', 'a'],
        ['note', 'x,y'],
      ],
    );
  });

  it('accept aliases for the roles and for disabling metrics', () => {
    assert.equal(resolve({ role: 'primary' }).kind, 'voter');
    assert.equal(resolve({ role: 'secondary' }).kind, 'non-voter');
    assert.equal(resolve({ role: 'client' }).wantsShards, false);
    assert.equal(resolve({ metrics: 'blackhole' }).metrics, 'none');
  });

  it('report all invalid values together, each with the expected format', () => {
    const problems = problemsOf({
      voters: 4,
      lease: '900',
      clockDrift: 2,
      interface: '0.0.0.0',
      join: 'a:b,c',
      zerconf: true,
      serfEndpoint: '7946',
      tag: ['x'],
      nodeId: 'a b',
      role: 'boss',
      shards: 0,
    });
    assert.equal(problems.length, 11);
    const said = (start: string): string => problems.find((problem) => problem.startsWith(`${start}: `)) ?? '';
    assert.equal(said('voters'), 'voters: 4 is not 1, 3, 5 or 7');
    assert.match(said('lease'), /"900" is not a duration from 300ms to 60s \(add a unit: 900ms or 900s\)/);
    assert.match(said('clockDrift'), /did you mean 2%\?/);
    assert.match(said('interface'), /0\.0\.0\.0.*docker0 172\.17\.0\.1, eth0 192\.168\.1\.5/);
    assert.match(said('zerconf'), /did you mean zeroconf\?/);
    assert.match(said('serfEndpoint'), /write :7946/);
    assert.match(said('role'), /voter \(primary\)/);
  });

  it('are rejected if they contradict each other', () => {
    assert.match(problemsOf({ inMemory: true, dataDir: 'x' })[0] ?? '', /inMemory and dataDir: use one or the other/);
    assert.match(problemsOf({ bootstrap: true, bootstrapExpect: 3 })[0] ?? '', /one or the other/);
    assert.match(problemsOf({ bootstrap: true, role: 'non-voter' })[0] ?? '', /only a voter can create/);
    assert.match(
      problemsOf({ raftEndpoint: ':7000', httpEndpoint: ':7000' })[0] ?? '',
      /7000 is already used by raftEndpoint/,
    );
    assert.deepEqual(
      problemsOf({ raftEndpoint: ':7000', livenessEndpoint: ':7000' }),
      [],
      'TCP and UDP may share a number',
    );
    assert.match(problemsOf({ serfEndpointAdvertise: '0.0.0.0:1' })[0] ?? '', /cannot reach 0/);
    assert.match(problemsOf({ tag: { 'fn.cid': 'x' } })[0] ?? '', /reserved: it is set automatically/);
  });

  it('C5: limit the cluster name and node ID so that both fit in one mDNS label', () => {
    assert.deepEqual(problemsOf({ zeroconf: true, clusterName: 'c'.repeat(40), nodeId: 'n'.repeat(17) }), []);
    assert.match(
      problemsOf({ zeroconf: true, clusterName: 'c'.repeat(40), nodeId: 'n'.repeat(18) })[0] ?? '',
      /58 bytes long in total; at most 57/,
    );
    assert.match(problemsOf({ zeroconf: true, clusterName: 'c'.repeat(42) })[0] ?? '', /random node id \(16 bytes\)/);
  });

  it('apply the limits of mDNS only to the names that are announced', () => {
    const longest = { zeroconf: false, bootstrap: true, clusterName: 'c'.repeat(64), nodeId: 'n'.repeat(64) };
    assert.deepEqual(problemsOf(longest), []);
    assert.deepEqual(problemsOf({ ...longest, nodeId: undefined }), []);
    assert.deepEqual(problemsOf({ ...longest, serfDiscover: 'lab', nodeId: 'n'.repeat(63) }), []);
    assert.match(problemsOf({ ...longest, serfDiscover: 'lab' })[0] ?? '', /64 bytes long; at most 63/);
    assert.match(problemsOf({ ...longest, clusterName: 'c'.repeat(65) })[0] ?? '', /up to 64 characters/);
  });

  it('report which tag is too long, and by how much', () => {
    assert.deepEqual(problemsOf({ tag: { note: 'x'.repeat(60_000) } }), []);
    assert.match(
      problemsOf({ tag: { note: 'x'.repeat(70_000), zone: 'a' } })[0] ?? '',
      /^tag: tag note does not fit: the tags total 7\d{4} bytes, \d+ more than the 65536 allowed \(endpoint tags and clusterName count/,
    );
    assert.match(
      problemsOf({ tag: { note: 'x'.repeat(500) }, tagsSizeLimit: 600 })[0] ?? '',
      /^tag: tag note does not fit: .* more than the 600 allowed/,
    );
  });

  it('advertise the interface address if a socket listens on all addresses', () => {
    const { serf, raft } = resolve({
      serfEndpoint: '0.0.0.0:7946',
      raftEndpointAdvertise: 'node1.example:9',
    }).endpoints;
    assert.deepEqual([serf.advertise, serf.isPortSet], [{ host: '192.168.1.5', port: 0 }, true]);
    assert.deepEqual(raft.advertise, { host: 'node1.example', port: 9 });
  });

  it('require a way to join or create a cluster if the data directory is empty, and list the four options', () => {
    const problem = emptyDirectoryProblem(resolve({})) ?? '';
    for (const way of ['--zeroconf', '--join', '--bootstrap ', '--bootstrap-expect'])
      assert.ok(problem.includes(way), way);
    const mounted = emptyDirectoryProblem(resolve({}), '/srv/node') ?? '';
    assert.match(mounted, /^the data directory \/srv\/node is empty, .* check that its disk is mounted; /);
    for (const way of [{ zeroconf: true }, { join: 'a' }, { bootstrap: true }, { bootstrapExpect: 3 }]) {
      assert.equal(emptyDirectoryProblem(resolve(way)), undefined);
    }
    assert.match(emptyDirectoryProblem(resolve({ role: 'non-voter' })) ?? '', /needs a cluster to join/);
  });

  it('warn about unprotected endpoints unless they are on loopback', () => {
    assert.deepEqual(configWarnings(resolve({ interface: '127.0.0.1' })), []);
    assert.match(configWarnings(resolve({})).join(), /serf on 192\.168\.1\.5/);
    assert.match(
      configWarnings(resolve({ interface: 'lo', httpEndpoint: '0.0.0.0:80' })).join(),
      /operators: http on 0\.0\.0\.0$/,
    );
  });

  it('name the remaining step while a running cluster is being secured', () => {
    assert.match(configWarnings(resolve({})).join(), /set FUNKNODE_SECRET on all nodes/);
    assert.match(configWarnings(resolve({ secure: true })).join(), /run `funkctl secure` once all nodes/);
  });

  it('warn about a lease that is too short to outlast an election', () => {
    const warnings = configWarnings(resolve({ interface: 'lo', lease: '400ms' }));
    assert.match(warnings.join(), /lease 400ms is too short for an election/);
  });

  it('throw only ConfigError, for any input', async () => {
    const anything = fc.dictionary(fc.constantFrom<string>(...OPTION_KEYS), fc.oneof(fc.string(), fc.jsonValue()));
    await fc.assert(
      fc.property(anything, (options) => {
        for (const problem of problemsOf(options)) assert.ok(problem.length > 0);
      }),
      { numRuns: 300, examples: [[{ probeInterval: [{ toString: 0 }] }]] },
    );
  });
});

describe('a mistyped name', () => {
  it('gets the closest valid name as a suggestion, if there is one', () => {
    assert.equal(nearestName('votrs', ['voters', 'shards']), 'voters');
    assert.equal(nearestName('zero-cnof', ['zeroconf', 'zero-conf']), 'zero-conf');
    assert.equal(nearestName('elephants', ['voters', 'shards']), undefined);
  });
});

describe('docs/reference/options.md', () => {
  it('matches the option table (npm run docs)', () => {
    assert.equal(readFileSync(OPTIONS_PAGE, 'utf8'), optionsPage());
  });
});
