/** Tests that configurations that are valid in etcd load, and that they mean the same or cause a warning. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readArguments } from '../../cmd/funknode/arguments.ts';
import { resolveSettings } from '../../cmd/funknode/settings.ts';
import type { NodeConfig } from '../../src/config/node-config.ts';
import { ETCD_FLAGS, ETCD_KEYS } from './etcd-names.ts';
import { configOf, loadTestSettings, problemsOf, type TestSources } from './given-settings.ts';

const ETCD_VARIABLES = ['--env-prefix', 'ETCD'];
const GOSSIP_KEY = `--encrypt=${Buffer.alloc(32).toString('base64')}`;

function flags(line: string): TestSources {
  return { argv: line.split(' ') };
}

function warningsOf(sources: TestSources): string {
  return loadTestSettings(sources).warnings.join('\n');
}

function errorsOf(sources: TestSources): readonly string[] {
  const settings = loadTestSettings(sources);
  const errors = [...settings.unknown, ...settings.warnings.filter((text) => text.includes('unknown setting'))];
  try {
    resolveSettings(settings);
  } catch (error) {
    errors.push(String(error));
  }
  return errors;
}

/** Unlike in etcd, these are errors if they are empty. */
const NEED_VALUE = /^(?:(?:peer-)?(?:cert-file|key-file|trusted-ca-file)|peer-cert-allowed-.*|initial-cluster-token)$/;
const isAllowed = ([name, value]: readonly [string, string]): boolean => value !== '' || !NEED_VALUE.test(name);

describe('every option of etcd 3.4 to 3.6 loads', () => {
  it('as a flag with one or two dashes', () => {
    const errors = ETCD_FLAGS.filter(isAllowed).flatMap(([name, value]) =>
      ['-', '--'].flatMap((dashes) => {
        const option = value === 'false' ? [`${dashes}${name}=F`] : [`${dashes}${name}`, value];
        return errorsOf({ argv: ['--name=a', '--snapshot-count=1', ...option] });
      }),
    );
    assert.deepEqual(errors, []);
  });

  it('as a variable', () => {
    const errors = ETCD_FLAGS.filter(isAllowed).flatMap(([name, value]) => {
      const environment = { ETCD_NAME: 'a', [`ETCD_${name.toUpperCase().replaceAll('-', '_')}`]: value };
      return errorsOf({ argv: ETCD_VARIABLES, environment });
    });
    assert.deepEqual(errors, []);
  });

  it('as a key in the file, with or without a value', () => {
    const errors = ETCD_KEYS.flatMap(([name, value]) =>
      [value, '']
        .filter((text) => isAllowed([name, text]))
        .flatMap((text) => {
          const file = { name: 'a', 'snapshot-count': '1', [name]: text };
          return errorsOf({
            yaml: Object.entries(file)
              .map((entry) => entry.join(': '))
              .join('\n'),
          });
        }),
    );
    assert.deepEqual(errors, []);
  });
});

it('a file with the keys that k3s and RKE2 write loads', () => {
  const tls = { 'cert-file': 'c', 'key-file': 'k', 'trusted-ca-file': 'ca', 'client-cert-auth': true };
  const yaml = JSON.stringify({
    name: 'server-1',
    'data-dir': 'db',
    'advertise-client-urls': 'https://10.0.0.1:2379',
    'listen-client-urls': 'https://127.0.0.1:2379,https://10.0.0.1:2379',
    'listen-client-http-urls': 'https://127.0.0.1:2382',
    'listen-metrics-urls': 'http://127.0.0.1:2381',
    'listen-peer-urls': 'https://127.0.0.1:2380,https://10.0.0.1:2380',
    'client-transport-security': tls,
    'peer-transport-security': tls,
    'experimental-initial-corrupt-check': true,
    'experimental-watch-progress-notify-interval': 5_000_000_000,
    'socket-options': { 'reuse-address': true, 'reuse-port': true },
    'log-outputs': ['stderr'],
  });
  const config = configOf({ yaml, argv: [GOSSIP_KEY] });
  assert.equal(config.watchProgressNotifyInterval, 5_000);
  assert.deepEqual(config.endpoints.raft.bind, { host: '10.0.0.1', port: 2380 });
  assert.deepEqual(
    config.extraClientEndpoints.map(({ port }) => port),
    [2379, 2382],
  );
  assert.doesNotMatch(warningsOf({ yaml, argv: [GOSSIP_KEY] }), /etcd ignores/);
});

describe('values', () => {
  const interval = 'watch-progress-notify-interval';
  const CASES: readonly (readonly [given: string, key: keyof NodeConfig, value: unknown, warning?: RegExp])[] = [
    [`${interval}: 5000000000`, 'watchProgressNotifyInterval', 5_000],
    [`${interval}: 5e+09`, 'watchProgressNotifyInterval', 5_000],
    [`${interval}: 5_000_000_000`, 'watchProgressNotifyInterval', 5_000],
    [`${interval}: 0`, 'watchProgressNotifyInterval', 600_000],
    [`${interval}: 5000`, 'watchProgressNotifyInterval', 100, /5000 nanoseconds is raised to the minimum of 100ms/],
    [`--${interval}=0`, 'watchProgressNotifyInterval', 600_000],
    [`--${interval}=.5s250000us`, 'watchProgressNotifyInterval', 750],
    [`--${interval}=48h`, 'watchProgressNotifyInterval', 86_400_000, /etcd uses 48h, but funknode uses its limit, 24h/],
    ['--auto-compaction-retention=30s1m', 'autoCompactionRetention', { ms: 90_000 }],
    ['--auto-compaction-mode=revision --auto-compaction-retention=5m', 'autoCompactionRetention', 3e11, /nanoseconds/],
    ['--quota-backend-bytes -1', 'quotaBackendBytes', 2 ** 31, /etcd has no quota/],
    ['--quota-backend-bytes=0x1000_0000', 'quotaBackendBytes', 2 ** 28],
    ['quota-backend-bytes: 8.589934592e+09', 'quotaBackendBytes', 2 ** 33],
    ['--max-txn-ops=0200', 'maxTxnOps', 200, /octal number 128, but funknode uses 200/],
    ['--max-txn-ops=100000', 'maxTxnOps', 65_536, /etcd uses 100000, but funknode uses its limit, 65536/],
    ['--auth-token-ttl=0', 'authTokenTtl', 300],
    ['--auth-token-ttl=604800', 'authTokenTtl', 86_400, /etcd uses 604800/],
    ['-debug=T', 'logLevel', 'debug'],
    ['--debug=0', 'logLevel', 'info'],
    ['debug: yes\nlog-level: info', 'logLevel', 'debug'],
    ['log-level: info\ndebug: true', 'logLevel', 'debug'],
    ['-data-dir -db', 'dataDir', '-db'],
  ];
  for (const [given, key, value, warning = /^$/] of CASES)
    it(JSON.stringify(given), () => {
      const sources = given.startsWith('-') ? flags(given) : { yaml: given };
      assert.deepEqual(configOf(sources)[key], value);
      assert.match(warningsOf(sources), warning);
    });

  it('that etcd rejects are still errors', () => {
    for (const line of [`--${interval}=5000`, `--${interval}=5x`, '--max-txn-ops=-1', '--max-txn-ops=1.5', '--debug=2'])
      assert.equal(problemsOf(flags(line)).length, 1, line);
  });

  it('that are empty never disable TLS', () => {
    assert.equal(problemsOf(flags('--cert-file=')).length, 1);
    assert.match(problemsOf(flags('--snapshot-count=1 --cert-file=')).join(), /--cert-file: the value is empty/);
  });
});

describe('URLs', () => {
  it("a wildcard is advertised as the node's own address", () => {
    const sources = flags(
      '--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://0.0.0.0:2379 --listen-peer-urls http://[::]:2380 --initial-advertise-peer-urls http://[::]:2380',
    );
    const { client, raft } = configOf(sources).endpoints;
    assert.deepEqual([client.advertise.host, raft.advertise.host], ['127.0.0.1', '127.0.0.1']);
    assert.match(warningsOf(sources), /--advertise-client-urls: etcd advertises http:\/\/0\.0\.0\.0:2379.*own address/);
  });

  it('a member with several peer URLs is one member, and is contacted on each', () => {
    const members = ['a=http://10.0.0.1:2380', 'a=http://10.1.0.1:2380', 'b=http://127.0.0.1:2380'];
    members.push('b=http://10.0.0.2:2380', 'b=http://10.1.0.2:2380');
    const sources = flags(`--name a --initial-cluster ${members.join()}`);
    const { initialCluster, join } = configOf(sources);
    assert.deepEqual([...initialCluster.keys()], ['a', 'b']);
    assert.deepEqual(join.toSorted(), ['http://10.0.0.2:2380', 'http://10.1.0.2:2380']);
    assert.match(warningsOf(sources), /b is one member with 3 URLs/);
  });

  it('the advertised peer URL is one on which the node listens', () => {
    const one = 'http://10.0.0.1:2380';
    const other = 'http://10.1.0.1:2380';
    const sources = flags(`--listen-peer-urls ${one},${other} --initial-advertise-peer-urls ${other},${one}`);
    const { bind, advertise } = configOf(sources).endpoints.raft;
    assert.deepEqual(advertise, bind);
  });

  it('a Unix socket is skipped, unless it is the only URL', () => {
    const sources = flags('--listen-client-urls unix://etcd.sock:0,http://127.0.0.1:2400');
    assert.equal(configOf(sources).endpoints.client.bind.port, 2400);
    assert.match(warningsOf(sources), /does not support Unix sockets/);
    assert.match(problemsOf(flags('--listen-client-urls unix://etcd.sock:0')).join(), /Unix sockets are not supported/);
  });
});

describe('a configuration that etcd reads differently keeps its meaning, with a warning', () => {
  const yaml = 'name: a\ndata-dir: in-file\n';

  it('a variable overrides the file', () => {
    const sources = { yaml, argv: ETCD_VARIABLES, environment: { ETCD_DATA_DIR: 'in-variable', ETCD_NAME: 'a' } };
    assert.equal(configOf(sources).dataDir, 'in-variable');
    assert.match(
      warningsOf(sources),
      /ETCD_DATA_DIR: funknode uses "in-variable", but etcd .* uses "in-file" \(.*:2:11/,
    );
    assert.doesNotMatch(warningsOf(sources), /ETCD_NAME/);
  });

  it('a flag adds to the file', () => {
    const sources = { yaml, ...flags('-config-file etcd.yaml --max-txn-ops 5 --voters 3') };
    assert.equal(readArguments(sources.argv ?? [], '').configFile, 'etcd.yaml');
    assert.equal(configOf(sources).maxTxnOps, 5);
    assert.match(warningsOf(sources), /--max-txn-ops: funknode uses "5", but etcd .* uses its default/);
    assert.doesNotMatch(warningsOf(sources), /--voters/);
  });

  const CASES: readonly (readonly [string, TestSources, RegExp])[] = [
    ['TLS keys outside their section', { yaml: 'max-wals: 5\ncert-file: c' }, /uses "c", but etcd ignores this key/],
    ['a retention without a mode', { yaml: 'max-wals: 5\nauto-compaction-retention: 1' }, /3\.5 never compact/],
    ['a repeated list', flags('--max-wals=5 --cipher-suites=a --cipher-suites=b'), /"a,b", but etcd uses only "b"/],
    ['defaults', flags('--max-wals=5'), /listen-client-urls is port 2379 .*\(in etcd, localhost:2379\)/],
    ['a forced new cluster', flags('--max-wals=5 --force-new-cluster'), /at every start, but funknode does so once/],
    ['a file in an unread variable', { environment: { ETCD_CONFIG_FILE: 'a' } }, /ETCD_CONFIG_FILE: .*--env-prefix/],
  ];
  for (const [title, sources, warning] of CASES) it(title, () => assert.match(warningsOf(sources), warning));

  it("but funknode's and Easegress's configurations cause none", () => {
    for (const text of [yaml, `${yaml}cluster:\n  listen-client-urls: [http://127.0.0.1:2400]\n`])
      assert.equal(warningsOf({ yaml: text, ...flags('--data-dir in-flag') }), '');
  });
});
