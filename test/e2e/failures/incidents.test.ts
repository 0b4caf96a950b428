/**
 * Causes ordinary incidents on a LAN with generated IDs. In each, `status`, `check`, `top` and the console must begin
 * with the true cause and the machine's name, and following their advice must restore the cluster. `TESTED_BUILD`
 * selects an installed package.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, it, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { skipWithout } from '../../peers/peer.ts';
import { until } from '../../support/until.ts';
import { IncidentLan, type Setup, TIMEOUT_MS } from './support/incident-lan.ts';
import { skipWithoutNamespaces } from '../support/network-namespaces.ts';
import { skipWithoutMounts } from '../support/small-disk.ts';

const WORDS_MAX = 50;
const CONSOLE = fileURLToPath(new URL('../programs/console-findings.js', import.meta.url));
const PAGE = fileURLToPath(new URL('../programs/local-page.js', import.meta.url));

/** What the tools say on some machines. */
interface Diagnosis {
  readonly on: readonly number[];
  readonly exitCode: 1 | 2;
  readonly problem: string;
  /** The whole text of the only problem, with its advice. */
  readonly says: RegExp;
}

interface Incident {
  readonly name: string;
  readonly setup?: Setup;
  readonly cause: (lan: IncidentLan) => unknown;
  /** The problems that pc1 exports for the alerts, including those that a cause hides, unless they vary. */
  readonly exported?: readonly string[];
  readonly diagnoses: readonly Diagnosis[];
  /** Checks other commands while the incident lasts. */
  readonly meanwhile?: (lan: IncidentLan) => unknown;
  /** Does what the advice says. `command` is the one at the end of the first diagnosis. */
  readonly follow: (lan: IncidentLan, command: string) => unknown;
}

const NO_SPARE = 'The cluster cannot tolerate another voter failure\\.';
const FROZEN = 'is accepting connections but not responding\\.';
const RESUME = 'Resume its process, or kill it before you start the node again';
const VOTER_DOWN = ['NextLossStopsCluster', 'NodeDown'];

function warning(on: readonly number[], problem: string, says: string): Diagnosis {
  return { on, exitCode: 1, problem, says: new RegExp(`^${says}\\.?$`) };
}

const PC3_DOWN = warning(
  [1, 2],
  'NodeDown',
  `pc3 \\(10.91.0.3\\) is down or unreachable. ${NO_SPARE} Start it, or repair the network. If it will not return, [^:]*: funkctl node rm pc3`,
);

function alone(at: number, others: string): Diagnosis {
  const text = `No quorum: pc${at} cannot reach pc[${others}], pc[${others}], and serves nothing.`;
  const cutOff = `If they are running, pc${at} is cut off and the cluster may still work: repair the network.`;
  const start = `Otherwise, start pc[${others}] \\S+ or pc[${others}] \\S+ with its data: one more voter is needed`;
  return { on: [at], exitCode: 2, problem: 'NoLeader', says: new RegExp(`^${text} ${cutOff} ${start}\\.?$`) };
}

const OLD = randomBytes(32).toString('base64');
const NEW = randomBytes(32).toString('base64');
/** Far less than the 5 minutes that a node once took, with a margin for a busy machine. */
const RECOVERY_MS = 30_000;

function bootWithWrongClock(daysAhead: 30 | -30): Incident {
  const direction = daysAhead > 0 ? 'ahead of' : 'behind';
  const says = `(?:29|30)d \\w+ ${direction}`;
  const text = `The clock on pc3 is ${says} the other nodes' clocks, so certificates are rejected between them\\.`;
  return {
    name: `a boot with a secret, and a clock that is 30 days ${direction} the others`,
    setup: { secret: OLD },
    cause: async (lan) => {
      await lan.stop(3);
      lan.setDaysAhead(daysAhead);
      lan.start(3);
    },
    exported: ['ClockBlocksTls', 'NextLossStopsCluster', 'VoterNotReplicating'],
    diagnoses: [{ on: [1], exitCode: 2, problem: 'ClockBlocksTls', says: new RegExp(`^${text}.* with NTP\\.`) }],
    meanwhile: async (lan) => {
      assert.match(await lan.run(3, 'status'), new RegExp(`this node's clock is ${says}`));
      const { output } = await lan.check(3);
      assert.match(output, new RegExp(`^FUNKNODE CRITICAL - clocks: ${text}`));
      assert.doesNotMatch(output, /did not respond/);
      assert.match(lan.log(3), /TLS between this node and \S+ fails: .*'s clock, which shows/);
      for (const at of [1, 2, 3]) assert.doesNotMatch(lan.log(at), /log in|login|firewall|rejected this node/);
    },
    follow: async (lan) => {
      const from = lan.log(3).length;
      lan.setDaysAhead(0);
      await until('pc3 serves', () => /state Operational/.test(lan.log(3).slice(from)) || lan.log(3), RECOVERY_MS);
    },
  };
}

function untilChecked(lan: IncidentLan, at: number, exitCode: number, expected: RegExp): Promise<void> {
  const matches = async (): Promise<true | string> => {
    const { code, output } = await lan.check(at);
    return (code === exitCode && expected.test(output)) || output;
  };
  return until(`check prints ${expected}`, matches, TIMEOUT_MS / 2);
}

/** Restarts the machines' nodes one at a time, and waits until each has its vote again. */
async function roll(lan: IncidentLan, machines: readonly number[], secret: string): Promise<void> {
  for (const at of machines) {
    await lan.restartWithSecret(at, secret);
    await until(`pc${at} serves`, () => /state Operational/.test(lan.log(at)) || lan.log(at), TIMEOUT_MS);
  }
}

const INCIDENTS: readonly Incident[] = [
  {
    name: 'a killed process',
    cause: (lan) => lan.kill(3),
    exported: VOTER_DOWN,
    diagnoses: [PC3_DOWN],
    meanwhile: async (lan) => {
      assert.match((await lan.funkctl(3, 'status')).output, /^funkctl: no node is running on this machine/);
      assert.match(await lan.run(1, 'status'), /^Voters: +3: 1 is down \(pc3\)/m);
      assert.match(await lan.run(1, 'members'), /^[\da-f]{16} .* failed .* pc3$/m);
      assert.match(await lan.run(1, 'events --kind member'), /[\da-f]{16} \(pc3\) .*(fail|not respond)/);
    },
    follow: (lan) => lan.start(3),
  },
  {
    name: 'a power cut',
    cause: (lan) => lan.powerOff(3),
    exported: VOTER_DOWN,
    diagnoses: [PC3_DOWN],
    follow: (lan) => lan.powerOn(3),
  },
  {
    name: 'a power cut of all machines, after which one stays off',
    cause: async (lan) => {
      await Promise.all([1, 2, 3].map((at) => lan.powerOff(at)));
      for (const at of [1, 2]) lan.powerOn(at);
      await until('the cluster serves', async () => (await lan.funkctl(1, 'kv', 'get', 'kept')).code === 0);
    },
    exported: VOTER_DOWN,
    diagnoses: [PC3_DOWN],
    meanwhile: async (lan) => {
      assert.match(await lan.run(1, 'members'), /^[\da-f]{16} .* unknown .* pc3$/m);
      assert.match(await lan.run(1, 'get member pc3'), /^[\da-f]{16} primary/m);
    },
    follow: (lan) => lan.powerOn(3),
  },
  {
    name: 'a reboot under a restart permit',
    cause: async (lan) => {
      await lan.run(3, 'restart-permit acquire --node pc3 --wait');
      await lan.stop(3);
      lan.setLink(3, false);
    },
    exported: VOTER_DOWN,
    diagnoses: [
      warning(
        [1, 2],
        'NodeDown',
        `pc3 \\S+ is down for a planned restart. ${NO_SPARE} If it does not return soon, start it`,
      ),
    ],
    follow: (lan) => lan.powerOn(3),
  },
  {
    name: 'the leader off',
    setup: { isLeader: true },
    cause: async (lan) => {
      // The followers then have a connection to the leader, on which the next requests get no response.
      for (const at of [1, 2]) await lan.run(at, 'nodes');
      await lan.powerOff(3);
      await Promise.all([lan.run(1, 'nodes'), lan.run(2, 'shards set --move-cap 0')]);
    },
    exported: VOTER_DOWN,
    diagnoses: [PC3_DOWN],
    follow: (lan) => lan.powerOn(3),
  },
  {
    name: 'two of three off',
    cause: (lan) => Promise.all([lan.powerOff(2), lan.powerOff(3)]),
    exported: ['NoLeader', 'NodeDown', 'ShardsNotReassigned', 'Waiting'],
    diagnoses: [alone(1, '23')],
    meanwhile: async (lan) => {
      const { code, output } = await lan.funkctl(1, 'node', 'rm', 'pc3');
      assert.equal(code, 1);
      assert.match(output, /has no leader: start .*pc[23] .* or .*pc[23] /);
    },
    follow: (lan) => {
      for (const at of [2, 3]) lan.powerOn(at);
    },
  },
  {
    name: 'a machine that is cut off',
    cause: (lan) => lan.setLink(3, false),
    exported: VOTER_DOWN,
    diagnoses: [PC3_DOWN, alone(3, '12')],
    follow: (lan) => lan.setLink(3, true),
  },
  {
    name: 'a graceful stop',
    cause: (lan) => lan.stop(3),
    exported: VOTER_DOWN,
    diagnoses: [warning([1, 2], 'NodeDown', `pc3 \\S+ is down after a graceful stop. ${NO_SPARE} Start it again`)],
    follow: (lan) => lan.start(3),
  },
  {
    name: 'a full disk',
    setup: { hasSmallDisk: true },
    cause: async (lan) => {
      lan.disk.fill();
      await until('the log has used its space', async () => {
        await lan.funkctl(1, 'kv', 'put', 'key', 'x'.repeat(100_000));
        return /^Disk: +full/m.test(await lan.run(3, 'status'));
      });
    },
    exported: ['DiskFull', 'NextLossStopsCluster'],
    diagnoses: [
      warning(
        [1, 2, 3],
        'DiskFull',
        `The disk on pc3 is full: [^.]*. ${NO_SPARE} Free up disk space, [^.]*. It cannot restart [^.]*`,
      ),
    ],
    meanwhile: async (lan) => assert.match(await lan.run(1, 'status'), /^Voters: +3: 1 cannot store writes \(pc3\)/m),
    follow: (lan) => lan.disk.free(),
  },
  {
    name: 'a frozen machine',
    cause: (lan) => lan.signal(3, 'SIGSTOP'),
    exported: VOTER_DOWN,
    diagnoses: [warning([1, 2], 'NodeDown', `pc3 \\S+ ${FROZEN} ${NO_SPARE} ${RESUME}`)],
    meanwhile: async (lan) => {
      for (const command of ['status', 'check'])
        assert.match(
          (await lan.funkctl(3, command)).output,
          /node on this machine .* not responding: resume its process/,
        );
    },
    follow: (lan) => lan.signal(3, 'SIGCONT'),
  },
  {
    name: 'a second node beside a frozen one',
    cause: async (lan) => {
      lan.signal(3, 'SIGSTOP');
      await until('pc3 is frozen', async () => new RegExp(FROZEN).test((await lan.funkctl(1, 'check')).output));
      await lan.startSecond(3);
      const isReplaced = async (): Promise<boolean> => /^Voters: +3: 1 can fail/m.test(await lan.run(1, 'status'));
      await until('the second node has the vote', isReplaced, TIMEOUT_MS);
    },
    exported: ['MemberDown'],
    diagnoses: [warning([1], 'MemberDown', `\\w+ on pc3 \\S+ ${FROZEN} ${RESUME}`)],
    follow: (lan) => lan.signal(3, 'SIGCONT'),
  },
  {
    name: 'an unplugged machine',
    cause: (lan) => lan.setCable(3, false),
    exported: VOTER_DOWN,
    diagnoses: [
      PC3_DOWN,
      {
        on: [3],
        exitCode: 2,
        problem: 'NoLeader',
        says: /^No quorum: pc3 cannot reach [^.]*\. The interface eth0 is disconnected, [^.]*: check its cable[^.]*\.?$/,
      },
    ],
    follow: (lan) => lan.setCable(3, true),
  },
  {
    name: 'a clock that is ten minutes ahead',
    cause: async (lan) => {
      await lan.stop(3);
      lan.startAhead(3, 600_000);
      await until('pc3 has returned', async () => (await lan.check(1, '--clock', '1h:1h')).code === 0);
    },
    exported: ['ClockSkew'],
    diagnoses: [
      {
        on: [1, 3],
        exitCode: 2,
        problem: 'ClockSkew',
        says: /^The clock on pc3 is (?:9m|10m)\S* ahead of the other nodes' clocks\. Synchronize the clocks with NTP\./,
      },
    ],
    follow: async (lan) => {
      await lan.stop(3);
      lan.start(3);
    },
  },
  bootWithWrongClock(30),
  bootWithWrongClock(-30),
  {
    name: 'a node that misses the first step of a change of the secret',
    setup: { secret: OLD },
    cause: async (lan) => {
      await roll(lan, [1, 2], `${OLD},${NEW}`);
      await untilChecked(lan, 1, 1, /^FUNKNODE WARNING - secret: pc3 has not done step 1 [^;]* Do not start the next/);
      // If pc3 is the leader, pc1 does not serve until pc2 has restarted too.
      await lan.restartWithSecret(1, `${NEW},${OLD}`);
      await roll(lan, [2], `${NEW},${OLD}`);
    },
    diagnoses: [
      warning(
        [1],
        'SecretsDiffer',
        'pc3 cannot communicate with pc[12](?:, pc[12])?, because their secrets differ\\..*',
      ),
    ],
    meanwhile: (lan) => untilChecked(lan, 3, 2, /^FUNKNODE CRITICAL - voters: [^;]*secrets/),
    follow: async (lan) => {
      await roll(lan, [3], `${NEW},${OLD}`);
      await untilChecked(lan, 1, 0, /secret: all nodes have done step 2 of the change, so the next step is safe/);
      await roll(lan, [1, 2], NEW);
      await untilChecked(lan, 1, 1, /^FUNKNODE WARNING - secret: pc3 has not done step 3 /);
      await roll(lan, [3], NEW);
    },
  },
  {
    name: 'a node that starts the second step of a change of the secret too early',
    setup: { secret: OLD },
    cause: async (lan) => {
      await roll(lan, [1], `${OLD},${NEW}`);
      await lan.restartWithSecret(2, `${NEW},${OLD}`);
    },
    diagnoses: [
      warning(
        [1],
        'SecretsDiffer',
        "pc[23] cannot communicate with pc[23], because their secrets differ. pc3 has not done step 1 of the secret's change\\..*",
      ),
    ],
    follow: async (lan) => {
      await roll(lan, [3, 1], `${NEW},${OLD}`);
    },
  },
  {
    name: 'a killed process, seen through a tunnel',
    setup: { secret: OLD },
    cause: async (lan) => {
      const { code, output } = await lan.checkThroughTunnel(3);
      assert.equal(code, 0, output);
      assert.match(output, /^FUNKNODE OK - healthy; 1 of 3 voters can fail /);
      assert.match(output, /^OK +nodes: 3 nodes respond \(this machine cannot reach pc[12], pc[12], so the conn/m);
      await lan.kill(3);
    },
    exported: VOTER_DOWN,
    diagnoses: [PC3_DOWN],
    meanwhile: async (lan) => {
      const [local, remote] = [await lan.check(1), await lan.checkThroughTunnel(2)];
      assert.deepEqual([remote.code, remote.output.split(' | ')[0]], [1, local.output.split(' | ')[0]]);
      assert.match(remote.output, /nodes: .*\(this machine cannot reach pc1, so/);
    },
    follow: (lan) => lan.start(3),
  },
  {
    name: 'a small store that is full',
    setup: { options: ['--quota-backend-bytes', String(2 * 1024 * 1024)] },
    cause: async (lan) => {
      for (let at = 0; at < 20; at++) await lan.run(1, `kv put ${at < 9 ? 'old' : 'new'}/${at} ${'x'.repeat(100_000)}`);
      assert.match((await lan.funkctl(1, 'kv', 'put', 'more', 'x'.repeat(100_000))).output, /quota/);
    },
    exported: ['StoreFull'],
    diagnoses: [{ on: [2], exitCode: 2, problem: 'StoreFull', says: /^The store is full: .* Delete keys, / }],
    follow: (lan) => lan.run(1, 'kv del old/ --prefix'),
  },
  {
    name: 'a blocked port',
    cause: (lan) =>
      lan.nft(3, 'table ip wall { chain c { type filter hook input priority 0; tcp dport 7947 drop; }; }'),
    exported: ['NextLossStopsCluster', 'PortUnreachable', 'VoterNotReplicating'],
    diagnoses: [
      warning(
        [1, 2, 3],
        'PortUnreachable',
        `pc[12], pc[12] cannot reach pc3 on TCP port 7947 \\(Raft\\). ${NO_SPARE} Check the firewalls [^.]*`,
      ),
    ],
    meanwhile: async (lan) => assert.doesNotMatch(await lan.run(3, 'status'), /no leader has been elected/),
    follow: (lan) => lan.nft(3, 'delete table ip wall'),
  },
  {
    name: 'a reinstall',
    cause: async (lan) => {
      await lan.powerOff(3);
      lan.wipe(3);
      // The new node then does not learn of the old one from gossip.
      await until('pc3 has failed', async () => / failed /.test(await lan.run(1, 'members')));
      lan.powerOn(3);
    },
    exported: VOTER_DOWN,
    diagnoses: [
      warning(
        [1, 3],
        'NodeDown',
        `\\w+ on pc3 \\S+ is a new node in place of the voter (\\w+), as after a reinstall. ${NO_SPARE} [^:]*: funkctl node rm \\1`,
      ),
    ],
    meanwhile: async (lan) => {
      assert.doesNotMatch(await lan.run(1, 'members'), /another node must join/);
      assert.match((await lan.funkctl(1, 'node', 'rm', 'pc3')).output, /2 nodes have the host name pc3/);
    },
    follow: (lan, command) => lan.run(1, command),
  },
  {
    name: 'a removed machine that returns',
    cause: async (lan) => {
      await lan.powerOff(3);
      await lan.run(1, 'node rm pc3');
      await until('only the missing voter is reported', async () => {
        const { output } = await lan.check(1);
        return /^FUNKNODE WARNING - voters: The loss of [^;]* nodes=0 /.test(output) || output;
      });
      lan.powerOn(3);
    },
    exported: ['NextLossStopsCluster'],
    diagnoses: [
      warning(
        [1, 2],
        'NextLossStopsCluster',
        'pc3 \\S+ is running, but was removed from the cluster. The loss [^.]*. Stop the removed node if [^,]*, or add it back: funkctl node add pc3',
      ),
    ],
    meanwhile: (lan) =>
      until('pc3 knows of its removal', async () => {
        const { output } = await lan.funkctl(3, 'status');
        return /was removed from its cluster: stop it, or add it back with .* node add /.test(output) || output;
      }),
    follow: (lan, command) => lan.run(1, command),
  },
];

interface Finding {
  readonly problem?: string;
  readonly text: string;
  readonly advice: string;
}

/** Returns the problems that each tool reports. An overloaded test machine is not part of any incident. */
async function readProblems(lan: IncidentLan, at: number): Promise<Readonly<Record<string, readonly string[]>>> {
  const texts = (findings: readonly Finding[]): string[] =>
    findings.flatMap(({ problem, text, advice }) => (problem === undefined ? [] : `${text} ${advice}`));
  const status = await lan.run(at, 'status');
  const top = (await lan.run(at, 'top')).replaceAll('\n  ', ' ');
  const summary = /^FUNKNODE \w+ - (.*) \| voters=/.exec((await lan.check(at)).output)?.[1] ?? '';
  const tools = {
    status: [...status.matchAll(/^Problem: +(.*)$/gm)].map(([, text = '']) => text),
    check: summary.split(/(?:^|; )[a-z]+: /).slice(1),
    top: [...top.matchAll(/^(?:Critical|Warning): (.*)$/gm)].map(([, text = '']) => text.replace(/ For \d\S*\./, '')),
    console: texts(JSON.parse(await lan.node(at, CONSOLE))),
  };
  const isRelevant = (text: string): boolean => !text.startsWith('An overloaded machine');
  return Object.fromEntries(Object.entries(tools).map(([tool, all]) => [tool, all.filter(isRelevant)]));
}

/** Waits until every tool reports the one problem, and returns its text. */
async function verify(lan: IncidentLan, at: number, { exitCode, problem, says }: Diagnosis): Promise<string> {
  let text = '';
  const agree = async (): Promise<true | string> => {
    const tools = await readProblems(lan, at);
    text = tools['status']?.[0] ?? '';
    const isRight = (texts: readonly string[]): boolean => texts.length === 1 && says.test(texts[0] ?? '');
    return Object.values(tools).every(isRight) || JSON.stringify(tools, undefined, 2);
  };
  await until(`the tools on pc${at} say ${says}`, agree, TIMEOUT_MS / 2);
  assert.ok(text.split(' ').length < WORDS_MAX, text);
  const { code, output } = await lan.check(at, '--json');
  assert.equal(code, exitCode, output);
  const { findings } = JSON.parse(output) as { findings: readonly (Finding & { readonly subject?: string })[] };
  assert.match(findings.find((one) => one.problem === problem)?.subject ?? 'absent', /^(?:[\da-f]{16})?$/, output);
  assert.doesNotMatch(output, problem === 'PortUnreachable' ? /funknode recover/ : /funknode recover|firewall/);
  return text;
}

async function untilExported(lan: IncidentLan, expected: readonly string[]): Promise<void> {
  const hasAll = async (): Promise<true | string> => {
    const samples = (await lan.node(1, PAGE, '/metrics')).matchAll(/^funknode_health_problem\{problem="(\w+)"/gm);
    const names = new Set([...samples].map(([, name]) => name).filter((name) => name !== 'Late'));
    return [...names].sort().join() === expected.toSorted().join() || [...names].join();
  };
  await until(`pc1 exports [${expected}]`, hasAll, TIMEOUT_MS / 2);
}

async function run(
  test: TestContext,
  { setup = {}, cause, exported, diagnoses, meanwhile, follow }: Incident,
): Promise<void> {
  await using lan = new IncidentLan();
  await lan.form(setup);
  await lan.run(1, 'kv put kept yes');
  await cause(lan);
  if (exported !== undefined) await untilExported(lan, exported);
  const texts: string[] = [];
  for (const diagnosis of diagnoses) for (const at of diagnosis.on) texts.push(await verify(lan, at, diagnosis));
  for (const text of new Set(texts)) test.diagnostic(`${text.split(' ').length} words: ${text}`);
  await meanwhile?.(lan);
  await follow(lan, texts[0]?.split(': funkctl ')[1] ?? '');
  await lan.untilHealthy();
  await untilExported(lan, []);
  assert.equal((await lan.run(3, 'kv get kept')).trim(), 'yes');
}

describe('an ordinary incident', {
  skip: skipWithoutNamespaces() || skipWithoutMounts() || skipWithout('nft') || skipWithout('gcc'),
}, () => {
  for (const incident of INCIDENTS) it(incident.name, (test) => run(test, incident));
});
