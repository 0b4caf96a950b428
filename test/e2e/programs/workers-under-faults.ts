/**
 * Runs three `funknode` programs, each with `examples/worker.py` beside it, through rounds of faults. It runs in the
 * bridge's namespace (network-namespaces.ts). Its arguments are the namespace prefix, the number of rounds, and `plain`
 * or `secured`. It prints statistics as JSON, and fails if two workers ran jobs of one shard at the same time.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { readCredential } from '../../../src/client.ts';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { ROOT } from '../../tools/source-tree.ts';
import { addressOf, heal, namespaceOf, split } from '../support/network-namespaces.ts';
import { distribution, E2E_TIMEOUT_MS, freshClusterName, type NodeProcess, Scratch } from '../support/node-process.ts';
import { adminEnvironment, funkctlAsAdmin, securedStart } from '../support/secured-start.ts';
import { testRandom } from '../support/test-random.ts';

const [prefix = '', rounds = '1', mode = 'plain'] = process.argv.slice(2);
const random = testRandom('workers-under-faults');
const ALL: readonly number[] = [1, 2, 3];
/** Two of these have no tenant, so every worker has jobs. */
const SHARDS = 9;
const TENANTS = 12;
/** Debian's packages are not visible to any other Python. */
const PYTHON = '/usr/bin/python3';
const LINE = /^(\d+\.\d+) (started|finished|canceled) (\S+) shard=(\d+) token=(\d+)$/u;

interface Job {
  readonly worker: SpawnedProcess;
  readonly tenant: string;
  readonly shard: number;
  readonly token: number;
  readonly from: number;
  /** When the job ended, or its worker was killed or frozen. */
  to: number;
}

await using scratch = new Scratch();
const cluster = freshClusterName();
const nodes: Map<number, NodeProcess> = new Map();
const workers: Map<number, SpawnedProcess> = new Map();
const jobs: Job[] = [];
const ends = { finished: 0, canceled: 0 };
const replacedMs: number[] = [];
let secured: { readonly token: string; readonly file: string } | undefined;

const FAULTS: Readonly<Record<string, (at: number) => Promise<void>>> = {
  'a stop and a join': async (at) => {
    node(at).signal('SIGTERM');
    assert.equal(await node(at).exitCode(E2E_TIMEOUT_MS), 0);
    await servedWithout(at);
    startNode(at);
  },
  'a drain': async (at) => {
    await funkctl(at, 'drain');
    await servedWithout(at);
    await funkctl(at, 'undrain');
  },
  'a partition': async (at) => {
    split([at]);
    await servedWithout(at);
    heal([at]);
  },
  'a killed node': async (at) => {
    await node(at)[Symbol.asyncDispose]();
    await servedWithout(at);
    startNode(at);
  },
  'a quick restart': async (at) => {
    await node(at)[Symbol.asyncDispose]();
    startNode(at);
  },
  'a frozen node': async (at) => {
    node(at).signal('SIGSTOP');
    await servedWithout(at);
    node(at).signal('SIGCONT');
  },
  // The worker's connection stays open, so only its own clock can stop it.
  'a frozen node that is then restarted': async (at) => {
    node(at).signal('SIGSTOP');
    await sleep(random.next() * 500);
    await node(at)[Symbol.asyncDispose]();
    startNode(at);
  },
  'a frozen worker': async (at) => {
    interrupt(at, 'SIGSTOP');
    await servedWithout(at);
    worker(at).signal('SIGCONT');
  },
  'a dead worker': async (at) => {
    const shards = new Set(jobs.filter((job) => job.worker === worker(at) && isRunning(job)).map(({ shard }) => shard));
    const killedAt = interrupt(at, 'SIGKILL');
    await servedWithout(at);
    const servedAt = [...shards].map((shard) => jobs.find((job) => job.shard === shard && job.from > killedAt)?.from);
    if (shards.size > 0) replacedMs.push(Math.max(...servedAt.map(Number)) - killedAt);
    assert.match(
      (await funkctlAsAdmin(scratch, node(at), 'check')).out,
      RegExp(`No application is attached to n${at}`),
    );
    startWorker(at);
  },
  'a stopped worker': async (at) => {
    worker(at).signal('SIGTERM');
    assert.equal(await worker(at).exitCode(E2E_TIMEOUT_MS), 0, worker(at).output);
    await servedWithout(at);
    startWorker(at);
  },
};

try {
  execFileSync('protoc', ['-I', join(ROOT, 'proto'), `--python_out=${scratch.directory}`, 'funk/v1/ownership.proto']);
  startNode(1, mode === 'secured' ? ['--secure'] : ['--bootstrap']);
  if (mode === 'secured') {
    const { token } = await securedStart(scratch, node(1));
    secured = { token, file: join(scratch.directory, 'admin', 'funkctl', `${cluster}.json`) };
  }
  for (const at of ALL.slice(1)) startNode(at);
  for (const at of ALL) startWorker(at);
  await servedBy(ALL);
  await until('three voters', async () => (await (await client(1)).status()).status?.voterCount === 3);
  for (let round = 0; round < Number(rounds); round++)
    for (const [name, inflict] of Object.entries(FAULTS)) {
      const { leaderId = '' } = (await (await client(1)).status()).status ?? {};
      const at = round % 2 === 0 && leaderId !== '' ? Number(leaderId.slice(1)) : 1 + Math.floor(3 * random.next());
      await inflict(at);
      await servedBy(ALL);
      assert.deepEqual(findOverlaps(), [], `round ${round}, ${name} (n${at}, the leader was ${leaderId})`);
    }
  process.stdout.write(`${JSON.stringify({ ...ends, afterDeadWorker: distribution(replacedMs) })}\n`);
} finally {
  for (const each of workers.values()) each.kill();
}

function node(at: number): NodeProcess {
  return nodes.get(at) as NodeProcess;
}

function worker(at: number): SpawnedProcess {
  return workers.get(at) as SpawnedProcess;
}

async function client(at: number): ReturnType<NodeProcess['client']> {
  node(at).credentials = secured && readCredential(secured.file);
  return await node(at).client();
}

async function funkctl(at: number, ...words: readonly string[]): Promise<void> {
  const { code, err } = await funkctlAsAdmin(scratch, node(at), ...words);
  assert.equal(code, 0, err);
}

function startNode(at: number, first?: readonly string[]): void {
  const joining = ['--join', ALL.map(addressOf).join(), ...(secured ? ['--token', secured.token] : [])];
  // The faults follow each other far faster than the defaults expect.
  const timing = ['--flap-hold', '0s', '--lease', '900ms'];
  const args = [...(first ?? joining), '--shards', String(SHARDS), '--wait-for-app', ...timing];
  const netns = namespaceOf(prefix, at);
  const env = adminEnvironment(scratch);
  nodes.set(at, scratch.start({ id: `n${at}`, cluster, interface: addressOf(at), netns, args, env }));
}

function startWorker(at: number): void {
  const words = [PYTHON, join(ROOT, 'examples', 'worker.py'), '127.0.0.1:7948', ...(secured ? [secured.file] : [])];
  const options = { name: `worker${at}`, env: { PATH: process.env['PATH'], PYTHONPATH: scratch.directory } };
  const started = new SpawnedProcess('ip', ['netns', 'exec', namespaceOf(prefix, at), ...words], options);
  workers.set(at, started);
  started.onLine((line) => {
    assert.doesNotMatch(line, /Traceback/u, started.output);
    const [, seconds, event, tenant = '', shard, token] = LINE.exec(line) ?? [];
    const time = 1_000 * Number(seconds);
    const to = Number.POSITIVE_INFINITY;
    if (event === 'started')
      jobs.push({ worker: started, tenant, shard: Number(shard), token: Number(token), from: time, to });
    if (event !== 'finished' && event !== 'canceled') return;
    ends[event] += 1;
    const job = jobs.findLast((one) => one.worker === started && one.tenant === tenant) as Job;
    job.to = Math.min(job.to, time);
  });
}

/** Signals a worker, and ends the jobs that it had started by then. Returns the time. */
function interrupt(at: number, signal: NodeJS.Signals): number {
  const target = worker(at);
  target.signal(signal);
  const now = Date.now();
  // The lines about those jobs may still be in the pipe.
  setTimeout(() => {
    for (const job of jobs) if (job.worker === target && isRunning(job)) job.to = now;
  }, 200);
  return now;
}

function isRunning({ to }: Job): boolean {
  return to === Number.POSITIVE_INFINITY;
}

function servedWithout(at: number): Promise<void> {
  return servedBy(ALL.filter((other) => other !== at));
}

/** Waits until exactly these workers have each started jobs, and together cover all tenants. */
async function servedBy(ats: readonly number[]): Promise<void> {
  const since = Date.now();
  const isServed = (): boolean => {
    const latest = new Map(jobs.filter(({ from }) => from > since).map((job) => [job.tenant, job.worker]));
    const serving = new Set(latest.values());
    return latest.size === TENANTS && serving.size === ats.length && ats.every((at) => serving.has(worker(at)));
  };
  await until('jobs', isServed, E2E_TIMEOUT_MS).catch((cause: unknown) => {
    const logs = [...nodes.values(), ...workers.values()].map(
      ({ name, output }) => `${name}:\n${output.slice(-2_500)}`,
    );
    throw new Error(`the shards are not served by ${ats.join(', ')}:\n${logs.join('\n')}`, { cause });
  });
}

/** A job must not start before one with another token has ended, or after one with a higher token has started. */
function findOverlaps(): string[] {
  const label = ({ worker: { name }, shard, token, from, to }: Job): string =>
    `${name} had shard ${shard} with token ${token} from ${from} to ${to}`;
  const recent = jobs.slice(-500);
  return recent.flatMap((job) =>
    recent
      .filter(({ shard, from }) => shard === job.shard && from <= job.from)
      .filter(
        ({ worker: its, token, to }) =>
          token > job.token || ((its !== job.worker || token < job.token) && to > job.from),
      )
      .map((earlier) => `${label(earlier)}, and ${label(job)}`),
  );
}
