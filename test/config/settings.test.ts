import assert from 'node:assert/strict';
import { describe, it, test } from 'node:test';
import { readArguments } from '../../cmd/funknode/arguments.ts';
import { configText } from '../../cmd/funknode/commands/config.ts';
import { gatherSettings } from '../../cmd/funknode/settings.ts';
import { parseSettings } from '../../cmd/funknode/settings-file.ts';
import { configOf, problemsOf, loadTestSettings } from './given-settings.ts';

describe('setting sources', () => {
  it('take precedence in this order: flag, environment, file, default', () => {
    const yaml = 'voters: 3\nshards: 30\nlease: 3s\n';
    const environment = { FUNKNODE_VOTERS: '5', FUNKNODE_SHARDS: '50' };
    const config = configOf({ argv: ['--voters', '7'], environment, yaml });
    assert.deepEqual([config.voters, config.shards, config.leaseMs, config.ackTimeoutMs], [7, 50, 3000, 500]);
    const { given } = loadTestSettings({ argv: ['--voters', '7'], environment, yaml });
    assert.equal(given.get('voters')?.place, '--voters');
    assert.equal(given.get('shards')?.place, 'FUNKNODE_SHARDS');
    assert.match(given.get('lease')?.place ?? '', /node\.yaml:3:8: lease$/);
  });

  it('use the last value of a flag, and accumulate repeatable flags', () => {
    const config = configOf({
      argv: ['--interface', '127.0.0.1', '--interface', '127.0.0.2', '--join', 'a', '--join=b,c'],
    });
    assert.equal(config.interface.address, '127.0.0.2');
    assert.deepEqual(config.join, ['a', 'b', 'c']);
    assert.deepEqual(
      [...configOf({ argv: ['--tag', 'a=1', '--tag=b=2'] }).tags],
      [
        ['a', '1'],
        ['b', '2'],
      ],
    );
  });

  it('accept tags under their plural name', () => {
    for (const yaml of ['tags:\n  zone: a\n  dn: cn=x,dc=y\n', '{"tags": {"zone": "a", "dn": "cn=x,dc=y"}}'])
      assert.deepEqual(Object.fromEntries(configOf({ yaml }).tags), { zone: 'a', dn: 'cn=x,dc=y' });
    assert.deepEqual(Object.fromEntries(configOf({ environment: { FUNKNODE_TAGS: 'a=1,b=2' } }).tags), {
      a: '1',
      b: '2',
    });
  });

  it('reject a tag whose value may continue after a comma', () => {
    assert.throws(() => configOf({ environment: { FUNKNODE_TAGS: 'dn=cn=x,dc=y' } }), /"dn=cn=x" may continue after/);
    const { tags } = configOf({ environment: { FUNKNODE_TAGS: 'key=YQ==,zone=a,dn=cn=x' } });
    assert.deepEqual(Object.fromEntries(tags), { key: 'YQ==', zone: 'a', dn: 'cn=x' });
  });

  it('accept every alias', () => {
    const config = configOf({
      argv: [
        '--secondary',
        '--zero-conf',
        '--name',
        'n1',
        '--serf-join-address',
        'h:1',
        '--raft-disk-store',
        'd',
        '--verbose',
      ],
    });
    assert.deepEqual(
      [config.kind, config.zeroconf, config.nodeId, config.join, config.dataDir, config.logLevel],
      ['non-voter', true, 'n1', ['h:1'], 'd', 'debug'],
    );
    assert.equal(configOf({ argv: ['--raft-bootstrap'] }).bootstrap, true);
    assert.equal(configOf({ argv: ['--non-voting'] }).kind, 'non-voter');
    assert.equal(configOf({ argv: ['--non-member'] }).kind, 'non-member');
    assert.equal(configOf({ argv: ['--non-member=false', '--primary'] }).kind, 'voter');
    assert.equal(configOf({ environment: { FUNKNODE_NON_VOTING: 'true' } }).kind, 'non-voter');
  });

  it('accept boolean flags without a value, with a value, and with a no- prefix', () => {
    const autoJoin = (flag: string): boolean => configOf({ argv: [flag] }).autoJoin;
    assert.deepEqual(['--auto-join', '--auto-join=true', '--auto-join=false', '--no-auto-join'].map(autoJoin), [
      true,
      true,
      false,
      false,
    ]);
    const wantsShards = (flag: string): boolean => configOf({ argv: [flag] }).wantsShards;
    assert.deepEqual(['--no-shards', '--no-shards=true', '--no-shards=false'].map(wantsShards), [false, false, true]);
    assert.equal(configOf({ argv: ['--zeroconf', '--no-zeroconf'] }).zeroconf, false);
    assert.equal(readArguments(['--zeroconf', 'config'], '0').command, 'config', 'a switch takes no word behind it');
  });

  it('read lists, maps, booleans and numbers from YAML exactly as written', () => {
    const yaml = 'join: [a:1, b]\ntag: {zone: a, rack: 07}\nnode-id: 0123\nzeroconf: true\ndata-dir: ~\n';
    const config = configOf({ yaml });
    assert.deepEqual(config.join, ['a:1', 'b']);
    assert.deepEqual(
      [...config.tags],
      [
        ['zone', 'a'],
        ['rack', '07'],
      ],
    );
    assert.deepEqual([config.nodeId, config.zeroconf, config.dataDir], ['0123', true, undefined]);
  });
});

describe('invalid settings', () => {
  it('are reported with the file, line and column, and the closest known name', () => {
    const problems = problemsOf({ yaml: 'voters: 3\n\nlease: 900\nshrads: 5\n', argv: ['--role', 'king'] });
    assert.equal(problems.length, 3);
    assert.match(
      problems.join('\n'),
      /node\.yaml:3:8: lease: "900" is not a duration .* \(add a unit: 900ms or 900s\)/,
    );
    assert.match(problems.join('\n'), /node\.yaml:4:9: shrads: unknown setting; did you mean shards\?/);
    assert.match(problems.join('\n'), /--role: "king" is not voter/);
  });

  it('are reported with the position of a YAML syntax error', () => {
    assert.match(parseSettings('a: [1\nb: 2', 'n.yaml').problems[0] ?? '', /^n\.yaml:\d+:\d+: /);
    assert.match(parseSettings('voters: 3\nvoters: 5', 'n.yaml').problems[0] ?? '', /^n\.yaml:2:1: .*unique/);
    assert.match(parseSettings('- a\n', 'n.yaml').problems[0] ?? '', /^n\.yaml:1:1: expected settings in lines/);
    assert.match(problemsOf({ yaml: 'name: a\nnode-id: b\n' })[0] ?? '', /sets the same option/);
  });

  it('are reported if the file cannot be read', () => {
    assert.match(
      gatherSettings({ flags: [], environment: {}, file: 'no/such/file' }).problems[0] ?? '',
      /cannot be read/,
    );
  });

  it('include a misspelled environment variable', () => {
    assert.deepEqual(problemsOf({ environment: { FUNKNODE_CLUSTERNAME: 'shop', FUNKNODE_TOKN: 'x' } }), [
      'FUNKNODE_CLUSTERNAME: unknown setting; did you mean FUNKNODE_CLUSTER_NAME?',
      'FUNKNODE_TOKN: unknown setting; did you mean FUNKNODE_TOKEN?',
    ]);
  });

  it("include every other unknown variable, unless it has another program's prefix", () => {
    const environment = { FUNKNODE_HTTP_PORT: '80', FUNKNODE_VERSION: '1', ETCD_UNSUPPORTED_ARCH: 'arm' };
    const { warnings, problems } = loadTestSettings({ argv: ['--env-prefix', 'ETCD'], environment });
    assert.deepEqual(problems, ['FUNKNODE_HTTP_PORT: unknown setting; did you mean FUNKNODE_HTTP_ENDPOINT?']);
    assert.match(warnings.join(), /ETCD_UNSUPPORTED_ARCH: unknown setting/);
  });
});

describe('funknode config', () => {
  it('prints the value and source of every setting', () => {
    const text = configText(loadTestSettings({ argv: ['--lease=2s'], environment: { FUNKNODE_TAG: 'zone=a' } }), false);
    assert.match(text, /^lease +2000ms +--lease$/m);
    assert.match(text, /^tag +zone=a +FUNKNODE_TAG$/m);
    assert.match(text, /^serf-endpoint +127\.0\.0\.1:7946 or any free port +default$/m);
    const json = JSON.parse(configText(loadTestSettings({ argv: ['--lease=2s'] }), true)) as Record<string, unknown>;
    assert.deepEqual(json['lease'], { value: 2000, source: 'flag', place: '--lease' });
    assert.deepEqual(json['node-id'], { value: null, source: 'default' });
  });

  it('fits 100 columns, except for the row of a longer word', () => {
    const path = `/${'long'.repeat(30)}`;
    const text = configText(loadTestSettings({ argv: [`--data-dir=${path}`] }), false);
    const tooWide = text.split('\n').filter((line) => line.length > 100);
    assert.deepEqual(
      tooWide.map((line) => line.split(/ +/)),
      [['data-dir', path, '--data-dir']],
    );
    assert.match(text, /^min-voters .* default(?:\n .*)+.*many\)$/m);
  });
});

describe('a settings file saved by an editor', () => {
  const text = 'cluster-name: shop\nvoters: 3\ntag:\n  zone: Köln\nlog-format: JSON\n';
  const utf16 = (bigEndian: boolean): Buffer => {
    const bytes = Buffer.from(`\ufeff${text}`, 'utf16le');
    return bigEndian ? bytes.swap16() : bytes;
  };
  const forms: Readonly<Record<string, string | Uint8Array>> = {
    'in UTF-8': text,
    'with a byte-order mark': `\ufeff${text}`,
    'with the line ends of Windows': text.replaceAll('\n', '\r\n'),
    'with the line ends of old Macs': text.replaceAll('\n', '\r'),
    'in UTF-16, little end first': utf16(false),
    'in UTF-16, big end first': utf16(true),
  };
  for (const [form, yaml] of Object.entries(forms))
    it(`is read correctly ${form}`, () => {
      const { clusterName, voters, tags, logFormat } = configOf({ yaml });
      assert.deepEqual([clusterName, voters, tags.get('zone'), logFormat], ['shop', 3, 'Köln', 'json']);
    });

  it('is rejected if it uses a legacy encoding, with the line and the probable encoding', () => {
    const [problem = ''] = problemsOf({ yaml: Buffer.from(text, 'latin1') });
    assert.match(problem, /node\.yaml: is not valid UTF-8, .* save it as UTF-8/);
    const [withoutMark = ''] = problemsOf({ yaml: Buffer.from('voters: 3\n', 'utf16le') });
    assert.match(withoutMark, /is UTF-16 without a byte order mark: save it as UTF-8/);
  });

  it('gets a hint about a no-break space, wherever YAML reports the error', () => {
    assert.match(
      problemsOf({ yaml: 'voters: 3\ncluster-name:\u00a0shop\n' }).join(),
      /node\.yaml:2:14: .*special whitespace/,
    );
    assert.match(problemsOf({ yaml: 'cluster-name: shop\u00a0\n' }).join(), /"shop\\u00a0" is not a name/);
  });
});

test('the etcd client addresses accept the option names and URL format of etcd and Easegress', () => {
  const yaml =
    'cluster:\n  listen-client-urls: ["http://localhost:77"]\n  advertise-client-urls:\n    - http://10.0.0.9:78/\n';
  const ofFile = configOf({ yaml }).endpoints.client;
  assert.deepEqual(
    [ofFile.bind, ofFile.advertise],
    [
      { host: 'localhost', port: 77 },
      { host: '10.0.0.9', port: 78 },
    ],
  );
  const environment = { FUNKNODE_LISTEN_CLIENT_URLS: 'https://[::1]:79' };
  assert.deepEqual(configOf({ environment }).endpoints.client.bind, { host: '::1', port: 79 });
  const [problem] = problemsOf({ argv: ['--client-endpoint', 'http://10.0.0.9:1,http://10.0.0.8:1'] });
  assert.match(problem ?? '', /^--client-endpoint: .* \(only one address is allowed\)$/);
});

describe('a setting without a value', () => {
  it('is rejected if the default would select another cluster or disable gossip encryption', () => {
    const problems = problemsOf({ yaml: 'cluster-name:\nencrypt:\n' });
    assert.equal(problems.length, 2);
    for (const problem of problems) assert.match(problem, / has no value: set one/);
    assert.equal(configOf({ yaml: 'cluster-name: null\n' }).clusterName, 'clusterfunk');
  });

  it('is rejected if the default would use other data or another network, or let the node serve alone', () => {
    for (const name of ['data-dir', 'interface', 'etcd-endpoints', 'etcd-prefix', 'min-voters', 'bootstrap-expect'])
      assert.match(loadTestSettings({ yaml: `${name}:\n` }).problems.join(), new RegExp(`${name} has no value: set`));
  });

  it('is rejected as an item of the allowed networks', () => {
    assert.match(problemsOf({ yaml: 'cidrs-allowed:\n  -\n' }).join(), /cidrs-allowed has a key or an item without/);
  });

  it('is rejected in other cases too, and must still have a known name', () => {
    const { problems } = loadTestSettings({ yaml: 'voters:\ntag: {zone: }\nshrads:\n' });
    assert.match(problems[0] ?? '', /voters has no value: set one, or use null for the default/);
    assert.match(problems[1] ?? '', /tag has a key or an item without a value/);
    assert.match(problems.join(), /shrads: unknown setting; did you mean shards\?/);
  });
});

describe('the hint for an unknown option', () => {
  const hintOf = (flag: string): string | undefined =>
    /did you mean (.*)\?/.exec(readArguments([flag, 'x'], '0.0.0').unknown.join())?.[1];

  it('suggests the equivalent option, including for option names from other programs', () => {
    const hints = {
      'node-labels': 'tag',
      'node-role': 'role',
      'client-ca-file': 'ca-file',
      'private-key': 'key-file',
      'cluster-join-urls': 'initial-cluster',
      node: 'node-id',
      bind: 'serf-endpoint',
      clustername: 'cluster-name',
    };
    for (const [given, meant] of Object.entries(hints)) assert.equal(hintOf(`--${given}`), `--${meant}`);
    for (const [given, meant] of Object.entries({ votrs: 'voters', 'cluster-nmae': 'cluster-name', sahrds: 'shards' }))
      assert.equal(hintOf(`--${given}`), `--${meant}`);
  });

  it('is omitted if there is no equivalent option', () => {
    for (const given of ['tls', 'port', 'ca-file', 'raft-data']) assert.equal(hintOf(`--${given}`), undefined, given);
  });
});
