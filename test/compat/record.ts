/**
 * Records this build's API surface in `surface/VERSION.json` and its on-disk data in `data/VERSION/`, as the baseline
 * for later versions. Run it for each release. It takes a minute or two, and requires PostgreSQL.
 *
 * Usage: `node dist/test/compat/record.js VERSION`, where VERSION is the release commit. To record a different built
 * checkout, pass its path as a second argument.
 */
import {
  closeSync,
  copyFileSync,
  cpSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { KvClient } from '../../src/client.ts';
import { runProgram } from '../peers/peer.ts';
import { startPostgres } from '../peers/postgres.ts';
import { until } from '../support/until.ts';
import { ROOT } from '../tools/source-tree.ts';
import { LEASED, NODE_ID } from './application.ts';
import { type Build, connectKvWithBuild, openBuild } from './build.ts';
import {
  DATA,
  type ExpectedSet,
  readClusterFacts,
  type NodeStatusJson,
  nodeOfSet,
  pack,
  readShardFacts,
  readStore,
  type SetName,
  summarizeStore,
  VOTERS,
} from './data-sets.ts';
import { Findings } from './findings.ts';
import { type NodeRun, run, scratchFolder } from './program-runs.ts';
import { SURFACES, readSurface } from './surface/surface.ts';

const version = process.argv[2] ?? '';
if (!/^[0-9a-f]{7}$/u.test(version)) {
  console.error('give the first seven digits of the commit that is released');
  process.exit(2);
}
const build: Build = openBuild(process.argv[3] ?? ROOT);
const target: string = join(DATA, version);
mkdirSync(target, { recursive: true });

async function ctl(node: NodeRun, ...args: readonly string[]): Promise<void> {
  const { code, out, err } = await node.ctl(args);
  if (code !== 0) throw new Error(`funkctl ${args.join(' ')} ended with ${code}: ${err}${out}`);
}

/** The command is refused until the new shards have owners. */
async function finishResize(node: NodeRun): Promise<void> {
  await until('the resize is finished', async () => (await node.ctl(['shards', 'resize', '--done'])).code === 0);
}

async function funknode(...args: readonly string[]): Promise<string> {
  const { code, err, out } = await run(build.funknode, args);
  if (code !== 0) throw new Error(`funknode ${args.join(' ')} ended with ${code}: ${err}${out}`);
  return out;
}

/** Writes the keys in sequential batches, so that revisions are ordered and the log has many entries. */
async function putSeries(kv: KvClient, name: string, count: number): Promise<void> {
  for (let from = 0; from < count; from += 100) {
    const numbers = Array.from({ length: Math.min(100, count - from) }, (_, index) => from + index);
    await Promise.all(numbers.map((number) => kv.put(`${name}/${String(number).padStart(4, '0')}`, `value ${number}`)));
  }
}

/** The node writes a snapshot after 32 to 48 MiB of entries. */
async function putUntilSnapshot(kv: KvClient, dataDir: string): Promise<void> {
  const page = 'a page of text that stays the same, '.repeat(29_127);
  for (let round = 1; round <= 49; round += 1) await kv.put('large', `${round}: ${page}`);
  await until('a snapshot is written', () => readdirSync(join(dataDir, 'snap')).some((name) => name.endsWith('.snap')));
}

async function expectedOf(kv: KvClient, nodes: readonly NodeRun[], unsure?: string): Promise<ExpectedSet> {
  const statuses = await Promise.all(nodes.map((node) => node.json<NodeStatusJson>(['status'])));
  const { timing } = statuses[0] as NodeStatusJson;
  return {
    ...summarizeStore(await readStore(kv), unsure),
    ...(unsure !== undefined && { unsure }),
    // An adaptive cluster may change its durations on a busy machine.
    timing: timing['isAdaptive'] === true ? { isAdaptive: true } : timing,
    facts: await readClusterFacts(nodes[0] as NodeRun),
    stamps: Object.fromEntries(statuses.map(({ nodeId, stamp }) => [nodeId, stamp])),
    mapVersion: Math.max(...statuses.map(({ mapVersion }) => mapVersion)),
  };
}

async function recordSingle(folder: string): Promise<ExpectedSet> {
  const settings = ['shards: 512', 'shard-weight: 2', 'voters: 1', 'tag:', '  zone: a', '  ep.shop: 127.0.0.1:21999'];
  writeFileSync(join(folder, 'node.yaml'), `${settings.join('\n')}\n`);
  const node = await nodeOfSet(build, { set: 'single', name: 'ada', folder });
  node.start(['--bootstrap']);
  await node.ready();
  const kv = await connectKvWithBuild(build, node.management);
  // This setting is in the snapshot. The voters have it only in the log.
  await ctl(node, 'shards', 'set', '--balance', 'load');
  await putUntilSnapshot(kv, join(folder, 'ada'));
  await putManyKinds(kv);
  await putSeries(kv, 'small', 3_000);
  await ctl(node, 'shards', 'set', '--weight', 'ada=2.5', '--cost', '17=50', '--cost', '100-199=3', '--replicas', '1');
  await ctl(node, 'shards', 'set', '--move-cap', '40', '--exclude', 'spare', '--worker-quarantine', '2h');
  await ctl(node, 'event', 'deploy', 'v1');
  // Resizing discards costs and pins, so they are set afterwards.
  await ctl(node, 'shards', 'resize', '768');
  await finishResize(node);
  await ctl(node, 'shards', 'set', '--cost', '18=51', '--pin', '30-39=ada', '--avoid', '40-49=elsewhere');
  await ctl(node, 'backup', join(folder, 'running.backup'));
  const expected = { ...(await expectedOf(kv, [node])), shards: await readShardFacts(node) };
  await kv.close();
  await node.stop();
  await funknode('backup', 'save', join(folder, 'ada'), join(folder, 'stopped.backup'));
  return expected;
}

async function recordResized(set: SetName, folder: string): Promise<ExpectedSet> {
  const node = await nodeOfSet(build, { set, name: 'ada', folder });
  node.start(['--bootstrap', '--shards', '64', '--shard-hash', 'murmur3']);
  await node.ready();
  const kv = await connectKvWithBuild(build, node.management);
  await kv.put('before', 'the resize');
  await ctl(node, 'shards', 'resize', '96');
  await finishResize(node);
  await ctl(node, 'shards', 'set', '--avoid', '40-49=node.kubernetes.io/instance-type=memory-optimized-16xlarge');
  if (set === 'resized-snapshot') await putUntilSnapshot(kv, join(folder, 'ada'));
  await kv.put('after', 'the resize');
  await ctl(node, 'backup', join(folder, 'running.backup'));
  const expected = { ...(await expectedOf(kv, [node])), shards: await readShardFacts(node) };
  await kv.close();
  await node.stop('SIGKILL');
  return expected;
}

async function putManyKinds(kv: KvClient): Promise<void> {
  await kv.put('text', 'plain text');
  await kv.put('empty', '');
  await kv.put(
    'bytes',
    Uint8Array.from({ length: 256 }, (_, byte) => byte),
  );
  await kv.put(Uint8Array.of(0, 255, 128, 10), 'a key that is no text');
  await kv.put('Schlüssel/ключ/鍵/🔑', 'Wert, значение, 値, 🗝');
  await kv.put('k'.repeat(16 * 1024), 'the longest key');
  await kv.put('gone', 'deleted before the end');
  await kv.delete('gone');
  await kv.put('again', 'first life');
  await kv.delete('again');
  await kv.put('again', 'second life');
  await kv.compareAndSet('again', 'second life', 'second life, changed');
  const text = (value: string): Uint8Array => new TextEncoder().encode(value);
  await kv.txn(
    [{ key: text('text'), relation: 'equal', target: 'version', operand: 1 }],
    [
      { kind: 'put', key: text('of one write/a'), value: text('a'), prevKv: false },
      { kind: 'put', key: text('of one write/b'), value: text('b'), prevKv: false },
    ],
  );
}

async function recordKilled(folder: string): Promise<ExpectedSet> {
  const node = await nodeOfSet(build, { set: 'killed', name: 'grace', folder });
  node.start(['--bootstrap', '--shards', '64']);
  await node.ready();
  const kv = await connectKvWithBuild(build, node.management);
  await putSeries(kv, 'kept', 500);
  await kv.put('last of all', 'acknowledged before the end');
  const expected = await expectedOf(kv, [node]);
  // These writes may be lost. The node is killed while they are in flight, and half of the last one is discarded.
  await kv.put('torn/0000', 'x'.repeat(6_000));
  const lost = [1, 2, 3].map((number) =>
    kv.put(`torn/000${number}`, 'y'.repeat(6_000), { timeoutMs: 500 }).catch(() => undefined),
  );
  await Promise.race(lost);
  await node.stop('SIGKILL');
  await Promise.all(lost);
  await kv.close();
  await tearLastBatch(join(folder, 'grace'));
  return { ...expected, unsure: 'torn/' };
}

/** Simulates a power failure in which only half of the last log write reached the disk. */
async function tearLastBatch(folder: string): Promise<void> {
  const lines = (await funknode('wal', 'dump', '--json', folder)).split('\n').filter((line) => line.startsWith('{'));
  const batches = lines.map((line) => JSON.parse(line) as { readonly file: string; readonly offset?: number });
  const last = batches.findLast(({ offset }) => offset !== undefined);
  if (last?.offset === undefined) throw new Error(`no batch in ${folder}`);
  const bytes = readFileSync(last.file);
  let end = bytes.length;
  while (end > last.offset && bytes[end - 1] === 0) end -= 1;
  const half = last.offset + Math.ceil((end - last.offset) / 2);
  const file = openSync(last.file, 'r+');
  writeSync(file, Buffer.alloc(end - half), 0, end - half, half);
  closeSync(file);
}

async function recordVoters(folder: string): Promise<ExpectedSet> {
  const first = (await run(build.funkctl, ['keygen'])).out.trim();
  const second = (await run(build.funkctl, ['keygen'])).out.trim();
  for (const name of VOTERS) writeFileSync(join(folder, `${name}.keyring`), JSON.stringify([first]), { mode: 0o600 });
  const nodes = await Promise.all(
    VOTERS.map((name) => nodeOfSet(build, { set: 'voters', name, folder, args: ['--tag', `zone=${name}`] })),
  );
  const [n1, n2, n3] = nodes as [NodeRun, NodeRun, NodeRun];
  const everyone = nodes.map(({ gossip }) => gossip).join(',');
  for (const node of nodes) node.start(['--bootstrap-expect', '3', '--join', everyone]);
  for (const node of nodes) await node.ready();
  // With --auto-join=false, voters are added manually and keep their vote after a graceful stop.
  const { leaderId } = await n1.json<NodeStatusJson>(['status']);
  for (const name of VOTERS) if (name !== leaderId) await ctl(n1, 'node', 'add', name);
  await until('there are three voters', async () => (await n1.json<NodeStatusJson>(['status'])).voterCount === 3);

  const kv = await connectKvWithBuild(
    build,
    nodes.map(({ management }) => management),
  );
  await putSeries(kv, 'shared', 400);
  await kv.put('who', 'three voters');
  // This makes the nodes rewrite their keyring files.
  await ctl(n1, 'keys', 'install', second);
  await ctl(n1, 'keys', 'use', second);
  await ctl(n2, 'shards', 'set', '--weight', 'n2=2', '--replicas', '1', '--balance', 'load');
  await ctl(n1, 'event', 'deploy', 'v2');
  // This timing is only in the log. The application's timing is in a snapshot.
  await ctl(n1, 'timing', '--lease', '2100ms', '--heartbeat', '70ms', '--election-timeout', '420ms');
  await until('no map is pending', async () => (await n2.json<NodeStatusJson>(['status'])).pendingVersion === 0);

  await ctl(n2, 'backup', join(folder, 'running.backup'));
  const expected = await expectedOf(kv, nodes);
  await kv.close();
  await n3.stop('SIGKILL');
  copyFileSync(join(folder, 'n3.snap'), join(folder, 'members.snap'));
  await n2.stop();
  await n1.stop();
  writeFileSync(join(folder, 'peers.json'), JSON.stringify(VOTERS));
  await funknode('backup', 'save', join(folder, 'n3'), join(folder, 'stopped.backup'));
  const ports = Object.fromEntries(nodes.map(({ name, ports: { serf } }) => [name, serf]));
  return { ...expected, keyring: [second, first], ports };
}

async function recordApplication(folder: string): Promise<ExpectedSet> {
  const postgres = await startPostgres();
  const writer = fileURLToPath(new URL('programs/write-application-data.js', import.meta.url));
  const { code, out, err } = await run(writer, [build.root, folder, postgres.url]);
  if (code !== 'SIGKILL' || out === '') throw new Error(`the application ended with ${code}: ${err}`);
  // Comments, settings and psql commands depend on the version of PostgreSQL.
  const dump = await runProgram('pg_dump', ['--no-owner', '--inserts', postgres.url]);
  writeFileSync(join(folder, 'entities.sql'), dump.replace(/^(?:--.*|SET (?!client_encoding).*|\\.*)?\n/gmu, ''));
  await postgres.stop();

  // The release reads a copy, so that the recorded directory remains that of a killed process.
  const copy = scratchFolder();
  cpSync(folder, copy, { recursive: true });
  const node = await nodeOfSet(build, { set: 'application', name: NODE_ID, folder: copy });
  node.start();
  await node.ready();
  await ctl(node, 'backup', join(folder, 'running.backup'));
  const kv = await connectKvWithBuild(build, node.management);
  const expected = await expectedOf(kv, [node], `${LEASED}/`);
  await kv.close();
  await node.stop();
  // The copy's revision may be higher, because its leases expire.
  return { ...expected, ...(JSON.parse(out) as Pick<ExpectedSet, 'revision' | 'killedAt' | 'written'>) };
}

const RECORDERS: Readonly<Record<SetName, (folder: string) => Promise<ExpectedSet>>> = {
  application: recordApplication,
  single: recordSingle,
  killed: recordKilled,
  voters: recordVoters,
  'resized-log': (folder) => recordResized('resized-log', folder),
  'resized-snapshot': (folder) => recordResized('resized-snapshot', folder),
};
const expected: Record<string, ExpectedSet | string> = { version };
for (const [set, record] of Object.entries(RECORDERS)) {
  const folder = scratchFolder();
  expected[set] = await record(folder);
  pack(folder, join(target, `${set}.tar.gz`));
}
writeFileSync(join(target, 'expected.json'), `${JSON.stringify(expected, null, 1)}\n`);

const findings: Findings = new Findings('surface');
const sections = Object.entries(await readSurface(build, findings)).map(([section, list]) => {
  const lines = Object.entries(list).sort(([one], [other]) => (one < other ? -1 : 1));
  const text = lines.map(([what, value]) => `${JSON.stringify(what)}: ${JSON.stringify(value)}`);
  return `${JSON.stringify(section)}: {\n${text.join(',\n')}\n}`;
});
for (const line of findings.lines) console.error(line);
if (findings.lines.length === 0) writeFileSync(join(SURFACES, `${version}.json`), `{\n${sections.join(',\n')}\n}\n`);
process.exit(findings.lines.length === 0 ? 0 : 1);
