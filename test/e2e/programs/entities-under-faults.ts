/**
 * Runs three processes that call each other's entities through restarts, kills, pauses, partitions and late writes.
 * Their clocks differ, and they abort calls or let them time out. It runs in the bridge's namespace
 * (network-namespaces.ts), takes a {@link Trial} as JSON, and prints a {@link Verdict}.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { connectManagement, readCredential } from '../../../src/client.ts';
import type { NodeOptions } from '../../../src/index.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { until } from '../../support/until.ts';
import { checkHistory, type Operation } from '../support/entity-history.ts';
import { addressOf, heal, namespaceOf, split } from '../support/network-namespaces.ts';
import { testRandom } from '../support/test-random.ts';
import type { Activity, ClientSettings, Command, FinalState } from './entity-client.ts';

export interface Trial {
  readonly prefix: string;
  readonly rounds: number;
  readonly postgres?: string;
  readonly isSecured?: boolean;
  readonly isUnfenced?: boolean;
}

export interface Verdict {
  readonly violations: readonly string[];
  /** The number of operations of each kind. */
  readonly counts: Readonly<Record<string, number>>;
  /** The number of times that a ledger changed owners. */
  readonly moves: number;
}

const PROGRAM = fileURLToPath(new URL('entity-client.js', import.meta.url));
const ALL = [1, 2, 3] as const;
const WAIT_MS = 120_000;
/** A call ends within its timeout and the time that its method may overrun it. */
const CALL_MS_MAX = 25_000;
const SKEW_STEP_MS = 25_000;
const trial = JSON.parse(process.argv[2] ?? '') as Trial;
const random = testRandom('entities-under-faults');
const folder = tempDir('entities');
const children: Map<number, ChildProcess> = new Map();
const ledgers: string[] = [];
/** When each killed process died, by its ID. */
const killedAt: Map<number | undefined, number> = new Map();
let keys: readonly string[] = [];
/** The node that runs the older version of the application when it next starts. */
let oldNode: number | undefined;
let token: string | undefined;

const now = (): number => Number(process.hrtime.bigint()) / 1e6;
const child = (at: number): ChildProcess => children.get(at) as ChildProcess;
const send = (at: number, command: Command): boolean => child(at).send(command);
const historyFile = (at: number): string => join(folder, `history-${at}`);

async function ask<Answer>(at: number, command: Command): Promise<Answer> {
  send(at, command);
  return (await once(child(at), 'message'))[0];
}

function historyOf(at: number): Operation[] {
  const lines = readFileSync(historyFile(at), 'utf8').split('\n').slice(0, -1);
  return lines.map((line) => JSON.parse(line) as Operation);
}

function start(at: number): void {
  const security: NodeOptions = at === 1 ? { secure: true } : { token: token ?? '' };
  const node: NodeOptions = {
    clusterName: 'ledgers',
    interface: addressOf(at),
    dataDir: join(folder, `n${at}`),
    flapHold: '0ms',
    // An adaptive cluster would slow down until the pauses no longer cost a node its lease.
    raftProfile: 'fast',
    minVoters: 3,
    ...(at === 1 ? { bootstrap: true } : { join: `${addressOf(1)}:7946` }),
    ...(trial.isSecured === true && security),
  };
  const { postgres, isUnfenced = false } = trial;
  const isOld = at === oldNode;
  const skewMs = (at - 1) * SKEW_STEP_MS;
  const settings: ClientSettings = { node, history: historyFile(at), postgres, isUnfenced, isOld, skewMs };
  const words = ['netns', 'exec', namespaceOf(trial.prefix, at), process.execPath, PROGRAM, JSON.stringify(settings)];
  const env = { ...process.env, XDG_CONFIG_HOME: folder };
  children.set(at, spawn('ip', words, { env, stdio: ['ignore', 'ignore', 'inherit', 'ipc'] }));
  child(at).once('exit', (code) => {
    if (code !== 0 && code !== null) throw new Error(`node ${at} exited with code ${code}`);
  });
  send(at, { keys });
}

/** Waits until these nodes have appended to every ledger, which includes those of a node that has failed. */
async function progressOn(nodes: readonly number[]): Promise<void> {
  const since = now();
  const check = (): true | string => {
    const fresh = nodes.map((at) => historyOf(at).filter(({ kind, start }) => kind === 'append' && start > since));
    const written = new Set(fresh.flat().map(({ key }) => key));
    return (fresh.every(({ length }) => length > 0) && keys.every((key) => written.has(key))) || [...written].join();
  };
  await until(`nodes ${nodes.join()} have written to every ledger`, check, WAIT_MS);
}

async function withClient<T>(use: (client: Awaited<ReturnType<typeof connectManagement>>) => Promise<T>): Promise<T> {
  const file = join(folder, 'funkctl', 'ledgers.json');
  if (trial.isSecured === true) await until('the credential exists', () => existsSync(file), WAIT_MS);
  const options = trial.isSecured === true ? { credentials: readCredential(file) } : {};
  const client = await connectManagement(`${addressOf(1)}:7948`, options);
  return await use(client).finally(() => client.close());
}

async function hasThreeVoters(): Promise<true | string> {
  const { nodes } = await withClient((client) => client.nodes());
  return (
    nodes.filter(({ raftState, serfState }) => raftState === 'Voter' && serfState === 'alive').length === 3 || 'fewer'
  );
}

async function restart(at: number, signal: NodeJS.Signals): Promise<void> {
  if (signal === 'SIGKILL') killedAt.set(child(at).pid, now());
  child(at).kill(signal);
  await once(child(at), 'exit');
  await progressOn(ALL.filter((other) => other !== at));
  start(at);
}

async function pause(at: number): Promise<void> {
  child(at).kill('SIGSTOP');
  await progressOn(ALL.filter((other) => other !== at));
  child(at).kill('SIGCONT');
}

/**
 * Delivers an owner's write after the next owner has saved changes. The calls are stopped first, so that no later write
 * can repair the row.
 */
async function lateWrite(): Promise<void> {
  const activities = (): Promise<Activity[]> => Promise.all(ALL.map((at) => ask<Activity>(at, { activity: true })));
  const holders = async (): Promise<number[]> =>
    (await activities()).flatMap(({ isHolding }, at) => (isHolding ? [at + 1] : []));
  for (const at of ALL) send(at, { hold: true });
  await until('a write is held back', async () => (await holders()).length > 0, WAIT_MS);
  const [holder = 1] = await holders();
  for (const at of ALL) if (at !== holder) send(at, { hold: false });
  await pause(holder);
  for (const at of ALL) send(at, { keys: [] });
  await until('the calls have ended', async () => (await activities()).every(({ calls }) => calls === 0), WAIT_MS);
  await until('there are three voters', () => hasThreeVoters().catch(String), WAIT_MS);
  send(holder, { hold: false });
  await until('the write has ended', async () => (await holders()).length === 0, WAIT_MS);
}

const FAULTS: Readonly<Record<string, (at: number) => Promise<void>>> = {
  // The older version stays through the following faults, until the rolling restart.
  rollBack: async (at) => {
    oldNode = at;
    await restart(at, 'SIGTERM');
  },
  kill: (at) => restart(at, 'SIGKILL'),
  pause,
  partition: async (at) => {
    split([at]);
    await progressOn(ALL.filter((other) => other !== at));
    heal([at]);
  },
  rollingRestart: async () => {
    oldNode = undefined;
    for (const at of ALL) {
      await restart(at, 'SIGTERM');
      await recovery();
    }
  },
};

async function recovery(): Promise<void> {
  await until('there are three voters', () => hasThreeVoters().catch(String), WAIT_MS);
  await progressOn(ALL);
}

/** A method may stay unfinished if that was reported, or if its caller was killed, perhaps with its owner. */
function mayBeUnfinished(operation: Operation, reports: readonly Operation[]): boolean {
  if (operation.kind !== 'started') return false;
  const { id, start } = operation;
  const callerKilledAt = killedAt.get(Number.parseInt(id, 10)) ?? Number.POSITIVE_INFINITY;
  return callerKilledAt < start + CALL_MS_MAX || reports.some(({ key }) => key.endsWith(`Clerk/${id}`));
}

async function judge(): Promise<Verdict> {
  const operations = ALL.flatMap(historyOf);
  const alarms = operations.filter(({ kind }) => kind === 'armed').map(({ key }) => key);
  const silent = (): true | string => {
    const rang = new Set(ALL.flatMap(historyOf).flatMap(({ kind, key }) => (kind === 'rang' ? [key] : [])));
    return alarms.every((key) => rang.has(key)) || alarms.filter((key) => !rang.has(key)).join();
  };
  if (trial.isUnfenced !== true) await until('every alarm has rung', silent, WAIT_MS);
  const read = (): Promise<FinalState> => ask(1, { ledgers, alarms });
  // A ring whose save was fenced is repeated by the next owner.
  const isSaved = async (): Promise<boolean> => (await read()).rings.every(([, count]) => count > 0);
  if (trial.isUnfenced !== true) await until('every ring is saved', isSaved, WAIT_MS);
  const final = await read();
  const counts: Record<string, number> = {};
  for (const { kind } of operations) counts[kind] = (counts[kind] ?? 0) + 1;
  const reports = operations.filter(({ kind }) => kind === 'reported');
  const calls = operations.filter(
    (one) => !mayBeUnfinished(one, reports) && (trial.isUnfenced !== true || one.kind !== 'armed'),
  );
  return {
    violations: [final.ledgers, final.stored]
      .flatMap((entries) => checkHistory(calls, new Map(entries), new Map(final.rings)))
      .slice(0, 20),
    counts,
    moves: final.ledgers.reduce((sum, [, entries]) => sum + new Set(entries.map((entry) => entry[2])).size - 1, 0),
  };
}

function killAll(): void {
  for (const one of children.values()) one.kill('SIGKILL');
}

process.once('exit', killAll);
try {
  for (const at of ALL) writeFileSync(historyFile(at), '');
  start(1);
  const createToken = async (): Promise<true> => {
    ({ token } = await withClient((client) => client.createToken({ nodeRole: 'voter' })));
    return true;
  };
  if (trial.isSecured === true) await until('a token is issued', () => createToken().catch(String), WAIT_MS);
  for (const at of [2, 3]) start(at);
  const faults = trial.isUnfenced === true ? [] : Object.values(FAULTS);
  for (let round = 0; round < trial.rounds; round++) {
    // New keys keep the ledgers small.
    keys = Array.from({ length: 16 }, (_, at) => `ledger-${round}-${at}`);
    ledgers.push(...keys);
    for (const at of ALL) send(at, { keys });
    await recovery();
    for (const fault of faults) {
      await fault(1 + Math.floor(random.next() * ALL.length));
      await recovery();
    }
    await lateWrite();
  }
  process.stdout.write(`${JSON.stringify(await judge())}\n`);
} finally {
  killAll();
}
