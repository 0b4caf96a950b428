/**
 * Tests the settings that Easegress and etcd users are familiar with. See
 * https://github.com/easegress-io/easegress/blob/main/docs/05.Administration/5.1.Config-and-Cluster-Deployment.md
 */
import assert from 'node:assert/strict';
import { resolve } from 'node:path';
import { describe, it } from 'node:test';
import { initialNodesOf } from '../../src/config/options/creation.ts';
import { programOption } from '../../cmd/funknode/settings.ts';
import { configWarnings, type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../src/config/node-config.ts';
import { configOf, problemsOf, loadTestSettings } from './given-settings.ts';

const H1 = '127.0.0.1';
const H2 = '127.0.0.2';
const H3 = '127.0.0.3';
const CLUSTER = `machine-1=http://${H1}:2380,machine-2=http://${H2}:2380,machine-3=http://${H3}:2380`;
const FLAGS = `--cluster-name multi-node-cluster --cluster-role primary --name machine-2 --api-addr ${H2}:2381
  --initial-advertise-peer-urls http://${H2}:2380 --listen-peer-urls http://${H2}:2380 --listen-client-urls http://${H2}:2379
  --advertise-client-urls http://${H2}:2379 --initial-cluster ${CLUSTER}`.split(/\s+/);
const YAML = `name: machine-2
cluster-name: multi-node-cluster
cluster-role: primary
api-addr: ${H2}:2381
debug: false
cluster:
  listen-peer-urls: # change CURRENT-HOST to current host
   - http://${H2}:2380
  listen-client-urls:
   - http://${H2}:2379
  advertise-client-urls:
   - http://${H2}:2379
  initial-advertise-peer-urls:
   - http://${H2}:2380
  initial-cluster: # initial-cluster is same for every host
   - machine-1: http://${H1}:2380
   - machine-2: http://${H2}:2380
   - machine-3: http://${H3}:2380
`;

function plain(config: NodeConfig): unknown {
  return JSON.parse(JSON.stringify({ ...config, initialCluster: [...config.initialCluster] }));
}

describe('the settings from the Easegress tutorial', () => {
  const byFlags = configOf({ argv: FLAGS, interface: null });

  it("define the founders, the Raft endpoints to join through, and the node's own interface", () => {
    assert.deepEqual(initialNodesOf(byFlags), ['machine-1', 'machine-2', 'machine-3']);
    assert.deepEqual(byFlags.join, [`http://${H1}:2380`, `http://${H3}:2380`]);
    assert.deepEqual([byFlags.interface.address, byFlags.kind, byFlags.nodeId], [H2, 'voter', 'machine-2']);
    assert.deepEqual(byFlags.endpoints.raft.bind, { host: H2, port: 2380 });
    assert.deepEqual(byFlags.endpoints.management.bind, { host: H2, port: 2381 });
  });

  it('have the same meaning in its YAML file and as its environment variables', () => {
    assert.deepEqual(plain(configOf({ yaml: YAML, interface: null })), plain(byFlags));
    const pairs = FLAGS.flatMap((word, at) =>
      word.startsWith('--') ? [[`EASEGRESS_${word.slice(2).toUpperCase().replaceAll('-', '_')}`, FLAGS[at + 1]]] : [],
    );
    const environment = Object.fromEntries(pairs) as Record<string, string>;
    const argv = ['--env-prefix', 'EASEGRESS'];
    assert.deepEqual(plain(configOf({ argv, environment, interface: null })), plain(byFlags));
    assert.notEqual(configOf({ environment }).nodeId, 'machine-2', 'without the prefix they are not read');
  });

  it('configure a secondary as a non-voter that needs no address of its own', () => {
    const secondary = ['--cluster-role', 'secondary', '--name', 'machine-4', '--state-flag', 'existing'];
    const config = configOf({
      argv: [...secondary, '--primary-listen-peer-urls', `http://${H1}:2380`],
      interface: null,
    });
    assert.deepEqual([config.kind, config.join, initialNodesOf(config)], ['non-voter', [`http://${H1}:2380`], []]);
    assert.equal(config.interface.address, '127.0.0.1', 'a cluster on loopback is joined from there');
  });
});

describe('initial-cluster', () => {
  it('accepts a string, a map, or a list of either', () => {
    const forms = ['a=http://h:1,b=http://i:2', '{a: "http://h:1", b: "http://i:2/"}', '[a=http://h:1, b=http://i:2]'];
    for (const form of forms) {
      const { initialCluster } = configOf({ yaml: `name: a\ninitial-cluster: ${form}\n` });
      assert.deepEqual(
        [...initialCluster],
        [
          ['a', 'http://h:1'],
          ['b', 'http://i:2'],
        ],
        form,
      );
    }
  });

  it('explains why a value is invalid', () => {
    const said = (...argv: string[]): string => problemsOf({ argv: ['--initial-cluster', ...argv] }).join();
    assert.match(said('a=http://h:1,b=i:2', '--name=a'), /\("b=i:2" is invalid\)/);
    assert.match(said('a=http://h:1,a=ftp://i:2', '--name=b'), /"a=ftp:..i:2" is invalid/);
    assert.match(said('a=http://h:1'), /by ID, but this node has none: .*--node-id/);
    assert.match(said('a=http://h:1', '--name=a', '--bootstrap'), /--bootstrap and --initial-cluster: use one/);
    assert.match(said('a=http://h:1', '--name=a', '--secure'), /--secure and --initial-cluster .*: the first node/);
    assert.match(problemsOf({ argv: ['--state-flag=existing', '--bootstrap'] }).join(), /only allows joining one/);
  });

  it('causes a warning on a node that it does not list', () => {
    const config = configOf({ argv: ['--name=x', '--initial-cluster=a=http://h:1'] });
    assert.match(configWarnings(config).join(), /initial-cluster lists a but not this node, x: .*never create/);
  });

  it("is replaced by etcd's own URLs with a standalone etcd", () => {
    const argv = ['--use-standalone-etcd', '--cluster-role=secondary', '--primary-listen-peer-urls=http://h:1'];
    const config = configOf({ argv });
    assert.deepEqual([config.etcd?.endpoints, config.join, config.kind], [['http://h:1'], [], 'voter']);
    assert.match(problemsOf({ argv: ['--use-standalone-etcd'] }).join(), /requires the etcd URLs/);
  });
});

describe('general Easegress options', () => {
  it('are read, with relative paths resolved against home-dir and empty values treated as unset', () => {
    const folders = 'home-dir: /srv/eg\ndata-dir: ./data\nwal-dir: ""\nlog-dir: ./log\nmember-dir: /m\n';
    const given = { yaml: `${folders}cpu-profile-file:\nmemory-profile-file:\nobjects-dump-interval: 30m\n` };
    const { dataDir, walDir, logDir, snapshot } = configOf(given);
    assert.deepEqual(
      [dataDir, walDir, logDir, snapshot],
      [resolve('/srv/eg/data'), undefined, resolve('/srv/eg/log'), resolve('/m/members.snapshot')],
    );
    const settings = loadTestSettings(given);
    assert.deepEqual(settings.warnings, []);
    assert.equal(programOption(settings, 'objectsDumpInterval'), 1_800_000);
    assert.equal(programOption(settings, 'cpuProfileFile'), undefined);
    assert.equal(configOf({ argv: ['--cluster-request-timeout', '10s'] }).clusterRequestTimeout, 10_000);
  });

  it('are accepted with a one-line explanation if they have no effect here', () => {
    const argv = ['--max-call-send-msg-size', '10485760', '--status-update-max-batch-size=20', '--disable-access'];
    const { warnings } = loadTestSettings({ argv });
    assert.equal(warnings.length, 3);
    assert.match(warnings.join(), /--disable-access: .*no effect, because there is no access log/);
    assert.deepEqual(problemsOf({ argv }), []);
  });

  it('are rejected by the library', () => {
    assert.throws(() => resolveNodeConfig({ logDir: 'x' } as NodeOptions), /logDir: .*only .* the funknode program/);
  });
});

it('the command line accepts the flag names of Easegress', () => {
  assert.equal(loadTestSettings({ argv: ['-c'] }).command, 'config');
  assert.equal(loadTestSettings({ argv: ['--print-config', '--name', 'a'] }).command, 'config');
  for (const argv of [['-f', 'a.yaml'], ['--config-file', 'a.yaml'], ['--config-file=a.yaml']])
    assert.equal(loadTestSettings({ argv }).configFile, 'a.yaml');
});
