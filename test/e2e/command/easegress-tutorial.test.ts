/**
 * Builds the cluster from the Easegress tutorial, with `funknode` and `funkctl` in place of the Easegress programs. One
 * machine uses the tutorial's commands verbatim, one uses the YAML file, and one uses environment variables. Only the
 * ports differ.
 *
 * https://github.com/easegress-io/easegress/blob/main/docs/05.Administration/5.1.Config-and-Cluster-Deployment.md
 */
import assert from 'node:assert/strict';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { connectManagement } from '../../../src/client.ts';
import { freePort } from '../../support/ports.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { FUNKCTL, MAIN } from '../support/node-process.ts';
import { skipWithoutLoopback } from '../../tools/platform-needs.ts';

/** The tutorial's commands for the first machine and for the secondary. */
const FIRST = `funknode \\
  --cluster-name "multi-node-cluster" \\
  --cluster-role "primary" \\
  --name "machine-1" \\
  --api-addr $HOST1:$API \\
  --initial-advertise-peer-urls http://$HOST1:$PEER \\
  --listen-peer-urls http://$HOST1:$PEER \\
  --listen-client-urls http://$HOST1:$CLIENT \\
  --advertise-client-urls http://$HOST1:$CLIENT \\
  --initial-cluster $CLUSTER`;
const SECONDARY = `funknode \\
  --cluster-name "multi-node-cluster" \\
  --cluster-role "secondary" \\
  --name "machine-4" \\
  --primary-listen-peer-urls http://$HOST1:$PEER \\
  --state-flag "existing"`;
const LISTING = 'funkctl --server $HOST1:$API get member';

test('the Easegress tutorial cluster forms from two of three primaries, and the third and a secondary join it', {
  skip: skipWithoutLoopback('127.0.0.2', '127.0.0.3'),
}, async () => {
  const folder = tempDir('tutorial');
  const peer = await freePort();
  const client = await freePort();
  const api = await freePort();
  const hosts = ['127.0.0.1', '127.0.0.2', '127.0.0.3'] as const;
  const cluster = hosts.map((host, at) => `machine-${at + 1}=http://${host}:${peer}`).join();
  const environment = {
    ...process.env,
    HOST1: hosts[0],
    API: String(api),
    PEER: String(peer),
    CLIENT: String(client),
    CLUSTER: cluster,
    XDG_STATE_HOME: folder,
    XDG_CONFIG_HOME: folder,
  };
  const programs = `funknode() { exec "${process.execPath}" "${MAIN}" "$@"; }; funkctl() { "${process.execPath}" "${FUNKCTL}" "$@"; }`;
  const started: ChildProcess[] = [];
  const ended: Promise<unknown>[] = [];
  const type = (command: string, more: Readonly<Record<string, string>> = {}): void => {
    const env = { ...environment, ...more };
    const child = spawn('bash', ['-c', `${programs}; ${command}`], { stdio: 'ignore', cwd: folder, env });
    started.push(child);
    ended.push(once(child, 'exit'));
  };
  try {
    type(FIRST);
    mkdirSync(join(folder, 'two'));
    writeFileSync(join(folder, 'two/config.yaml'), formatTutorialYaml(hosts, { peer, client }));
    type('cd two; funknode --config-file config.yaml');
    await waitForMembers({ host: hosts[0], port: api }, { members: 2, voters: 1 });
    type('funknode --env-prefix EASEGRESS', {
      EASEGRESS_NAME: 'machine-3',
      EASEGRESS_CLUSTER_NAME: 'multi-node-cluster',
      EASEGRESS_LISTEN_PEER_URLS: `http://${hosts[2]}:${peer}`,
      EASEGRESS_INITIAL_ADVERTISE_PEER_URLS: `http://${hosts[2]}:${peer}`,
      EASEGRESS_INITIAL_CLUSTER: cluster,
    });
    type(SECONDARY);
    await waitForMembers({ host: hosts[0], port: api }, { members: 4, voters: 3 });
    const { stdout } = await promisify(execFile)('bash', ['-c', `${programs}; ${LISTING}`], { env: environment });
    const [head, ...rows] = stdout.trimEnd().split('\n');
    assert.match(head ?? '', /^NAME +ROLE +AGE +STATE +API-ADDR +HEARTBEAT$/);
    assert.equal(rows.length, 4, stdout);
    for (const [at, row] of rows.entries())
      assert.match(
        row,
        at < 3
          ? /^machine-[123] +primary +\d+[sm] +(?:Leader|Follower) +127\S+ +\d+s ago$/
          : /^machine-4 +secondary +\d+[sm] +Standby /,
      );
  } finally {
    for (const child of started) child.kill('SIGKILL');
    await Promise.all(ended);
  }
});

/** Returns the tutorial's YAML file for the second machine. */
function formatTutorialYaml(
  hosts: readonly string[],
  { peer, client }: Readonly<Record<'peer' | 'client', number>>,
): string {
  const named = hosts.map((host, at) => `   - machine-${at + 1}: http://${host}:${peer}`);
  return `name: machine-2 # machine-2, machine-3
cluster-name: multi-node-cluster
cluster-role: primary
api-addr: ${hosts[1]}:0
data-dir: ./data
wal-dir: ""
cpu-profile-file:
memory-profile-file:
log-dir: ./log
debug: false
cluster:
  listen-peer-urls: # change CURRENT-HOST to current host
   - http://${hosts[1]}:${peer}
  listen-client-urls:
   - http://${hosts[1]}:${client}
  advertise-client-urls:
   - http://${hosts[1]}:${client}
  initial-advertise-peer-urls:
   - http://${hosts[1]}:${peer}
  initial-cluster: # initial-cluster is same for every host
${named.join('\n')}
`;
}

/** Waits until the node lists the expected numbers of members and voters. */
async function waitForMembers(
  at: { readonly host: string; readonly port: number },
  wanted: { readonly members: number; readonly voters: number },
): Promise<void> {
  await until(`the cluster has ${JSON.stringify(wanted)}`, async () => {
    try {
      using node = await connectManagement(at);
      const { members } = await node.members();
      const voters = members.filter(({ role }) => role === 'Leader' || role === 'Follower');
      if (members.length === wanted.members && voters.length === wanted.voters) return true;
      return members.map(({ name, role }) => `${name} ${role}`).join();
    } catch (error) {
      return String(error);
    }
  });
}
