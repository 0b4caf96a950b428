/** Runs the read commands on every host of a zeroconf LAN that has all roles, and on a host without a node. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { it } from 'node:test';
import { budget } from '../../budget.ts';
import { until } from '../../support/until.ts';
import { type Ended, HostedProgram } from '../../tools/hosted-program.ts';
import { BUILD, BuiltCluster } from '../support/built-cluster.ts';
import { addressOf, Namespaces, namespaceOf, skipWithoutNamespaces } from '../support/network-namespaces.ts';

const ROUNDS = Number(process.env['ROUNDS'] ?? budget({ full: 2, long: 20 }));
/** The options of hosts 2 to 7: two more voters, a spare, a non-voter and two non-members. Host 8 has no node. */
const ROLES = [[], [], [], ['--role', 'non-voter'], ['--role', 'non-member'], ['--service-name', 'web']];
const HOSTS = ROLES.length + 2;
const TRUSTED = ['--trusted-clients', `${addressOf(HOSTS)}/32`];
const COMMON = ['--zeroconf', '--voters', '3', '--raft-profile', 'steady', ...TRUSTED];
/** Each command, and a pattern for its output. */
const READS: Readonly<Record<string, RegExp>> = {
  status: /Leader ID: +n\d/,
  leader: /^n\d$/m,
  nodes: /^\* n\d +Voter/m,
  members: /^n\d +Leader/m,
  'get member': /Leader/,
  endpoints: /Node: n7/,
  events: /./,
  top: /n1/,
  check: /^OK +voters/m,
  shards: /Total shards: 101/,
  'shards show 1': /Owner: +n\d/,
  'shards settings': /at most 77/,
  'shards plan': /of 101 shards/,
  'owner ada': /Owner: +n\d/,
  timing: /fixed/,
  pause: /No pause/,
  'kv get key': /^value$/m,
  'kv list': /key/,
  'queues list': /NAMESPACE/,
  'user list': /^/,
  'role list': /^/,
  whoami: /./,
};
const SECURED_READS: Readonly<Record<string, RegExp>> = { 'token list': /voter/, audit: /^/ };
/** Only a checkout has this module, which can run many times in one process. */
const UNBUNDLED = join(dirname(BUILD.funkctl), 'main.js');

for (const secure of [false, true])
  it(`every read command succeeds on every host of ${secure ? 'a secured' : 'a plain'} LAN`, {
    skip: skipWithoutNamespaces(),
  }, async (t) => {
    using namespaces = new Namespaces(HOSTS);
    await using cluster = new BuiltCluster();
    const on = (host: number): string[] => ['ip', 'netns', 'exec', namespaceOf(namespaces.prefix, host)];
    const funkctlOn = (host: number): ((command: string) => Promise<Ended>) => {
      const hosted = existsSync(UNBUNDLED) ? new HostedProgram(UNBUNDLED, cluster.env, on(host)) : undefined;
      return (command) => {
        const args = ['--cluster-name', cluster.name, ...command.split(' ')];
        return hosted?.run(args) ?? cluster.funkctl(args, on(host));
      };
    };
    const { management } = await cluster.create(secure, [...COMMON, '--shards', '101'], on(1));
    await Promise.all(ROLES.map((role, at) => cluster.start(`n${at + 2}`, [...COMMON, ...role], on(at + 2))));
    const first = funkctlOn(1);
    await until('three voters', async () => /Voters: +3/.test((await first('status')).out));
    for (const command of ['kv put key value', 'shards set --move-cap 77'])
      assert.equal((await first(command)).code, 0);
    await until('the last shard map', async () => /^0 of 101/m.test((await first('shards plan')).out));
    if (secure) {
      // Unlike root, other users are unknown to a service node.
      const token = /fnk1-\S+/.exec((await first('token create ada --permission admin')).out)?.[0] ?? '';
      const login = await cluster.funkctl(
        ['-e', management, 'login'],
        [...on(1), 'sh', '-c', 'echo "$0" | "$@"', token],
      );
      assert.match((await first('whoami')).out, /ada/, login.err);
    }

    const reads = Object.entries({ ...READS, ...(secure && SECURED_READS) });
    const failures: string[] = [];
    const runOn = async (host: number): Promise<void> => {
      const funkctl = funkctlOn(host);
      for (let round = 0; round < ROUNDS; round++)
        for (const [command, expected] of reads) {
          const { code, out, err } = await funkctl(command);
          // `check` also grades the load of the machine that runs this test.
          const hasSucceeded =
            code === 0 || (command === 'check' && !/^(?:WARNING|CRITICAL|UNKNOWN) +(?! |loop|clock)/m.test(out));
          if (!hasSucceeded || !expected.test(out) || err.includes('stale'))
            failures.push(`host ${host}, ${command}: ${err}${out.slice(0, 200)}`);
        }
    };
    for (let host = 1; host <= HOSTS; host += 2) await Promise.all([runOn(host), runOn(host + 1)]);
    t.diagnostic(`${failures.length} of ${HOSTS * ROUNDS * reads.length} commands failed`);
    assert.equal(failures.length, 0, [...new Set(failures)].join('\n'));
  });
