/** Opens copies of all data sets with a build and reads everything back. */
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runProgram } from '../peers/peer.ts';
import { startPostgres } from '../peers/postgres.ts';
import { until } from '../support/until.ts';
import { NODE_ID } from './application.ts';
import type { Build } from './build.ts';
import { connectKvWithBuild } from './build.ts';
import { continueApplication, continuePostgresEntities, resumeApplication } from './continue-application.ts';
import {
  type ClusterFacts,
  DATA,
  type ExpectedSet,
  type ExpectedSets,
  readClusterFacts,
  type NodeStatusJson,
  nodeOfSet,
  type OpenedDataSet,
  readShardFacts,
  readStore,
  type SetName,
  type Store,
  summarizeStore,
  unpack,
  VOTERS,
} from './data-sets.ts';
import { Findings } from './findings.ts';
import { NodeRun, type RunResult, runHosted, scratchFolder } from './program-runs.ts';

const RESIZED_SETS: readonly SetName[] = ['resized-log', 'resized-snapshot'];
/** The sets that the first releases do not have. */
const LATER_SETS: readonly SetName[] = ['application', ...RESIZED_SETS];

type SetCheck = (opened: OpenedDataSet) => Promise<void>;

/** Without `versions`, it opens the data of all releases. */
export async function openDataSets(build: Build, versions?: readonly string[]): Promise<Findings> {
  const findings = new Findings('data');
  const open = (set: SetName, check: SetCheck): Promise<void> =>
    checkEachRelease({ build, findings, versions }, set, check);
  await Promise.all([open('single', checkSingle), open('killed', checkKilled)]);
  await Promise.all([open('voters', checkVoters), open('application', checkApplication)]);
  await Promise.all(RESIZED_SETS.map((set) => open(set, (opened) => checkResized(set, opened))));
  return findings;
}

/** Reads only the keys and settings of every release's `single` set, which has a snapshot and a log. */
export async function readDataSets(build: Build): Promise<Findings> {
  const findings = new Findings('data');
  await checkEachRelease({ build, findings, versions: undefined }, 'single', async ({ what, folder, expected }) => {
    const node = await nodeOfSet(build, { set: 'single', name: 'ada', folder });
    node.start();
    await node.ready();
    compareStore(findings, what, await storeOf(build, [node]), expected);
    compareFacts(findings, what, await readClusterFacts(node), expected.facts);
    await node.stop('SIGKILL');
  });
  return findings;
}

/** Requires PostgreSQL, unlike the other data sets. */
export async function openPostgresData(build: Build, versions?: readonly string[]): Promise<Findings> {
  const findings = new Findings('PostgreSQL data');
  await checkEachRelease({ build, findings, versions }, 'application', async (opened) => {
    const postgres = await startPostgres();
    try {
      await runProgram('psql', [
        '-X',
        '-v',
        'ON_ERROR_STOP=1',
        '-f',
        join(opened.folder, 'entities.sql'),
        postgres.url,
      ]);
      await resumeApplication(opened, postgres.url);
      await continuePostgresEntities(opened, postgres.url);
    } finally {
      await postgres.stop();
    }
  });
  return findings;
}

/** `data/` contains the first release's data sets directly, and those of later releases in `data/VERSION`. */
async function checkEachRelease(
  { build, findings, versions }: { build: Build; findings: Findings; versions: readonly string[] | undefined },
  set: SetName,
  check: SetCheck,
): Promise<void> {
  const later = readdirSync(DATA, { withFileTypes: true }).filter((entry) => entry.isDirectory());
  for (const release of [DATA, ...later.map(({ name }) => join(DATA, name))]) {
    const { version, [set]: expected } = JSON.parse(
      readFileSync(join(release, 'expected.json'), 'utf8'),
    ) as ExpectedSets;
    if (versions?.includes(version) === false) continue;
    const archive = join(release, `${set}.tar.gz`);
    if (LATER_SETS.includes(set) && expected === undefined) continue;
    const what = `${version} ${set}`;
    await findings.part(what, async () => {
      const folder = join(scratchFolder(), set);
      mkdirSync(folder);
      unpack(archive, folder);
      await check({ build, findings, what, folder, expected: expected as ExpectedSet });
    });
  }
}

async function checkApplication(opened: OpenedDataSet): Promise<void> {
  const { build, findings, what, folder, expected } = opened;
  // The comparison uses a copy, so that the application starts from the data exactly as the release left it.
  const copy = scratchFolder();
  cpSync(folder, copy, { recursive: true });
  const node = await nodeOfSet(build, { set: 'application', name: NODE_ID, folder: copy });
  node.start();
  await node.ready();
  compareStore(findings, what, await storeOf(build, [node]), expected);
  compareFacts(findings, what, await readClusterFacts(node), expected.facts);
  await compareStatus(findings, what, [node], expected);
  const changed = await node.json<Record<string, unknown>>(['timing', '--lease', '5s']);
  const durations = [changed['leaseMs'], changed['heartbeatMs']];
  findings.same(`${what}: timing after a change of the lease`, durations, [5_000, expected.timing?.['heartbeatMs']]);
  await node.stop('SIGKILL');
  await resumeApplication(opened);
  await continueApplication(opened);

  const restored = { ...opened, what: `${what}, restored from a backup`, folder: scratchFolder() };
  await runOffline(restored, [
    [
      'restore',
      join(folder, 'running.backup'),
      '--replace',
      '--data-dir',
      join(restored.folder, NODE_ID),
      '--node-id',
      NODE_ID,
    ],
  ]);
  await continueApplication(restored);
}

async function checkSingle({ build, findings, what, folder, expected }: OpenedDataSet): Promise<void> {
  await runOffline({ build, findings, what }, [
    ['wal', 'verify', join(folder, 'ada')],
    ['snap', 'verify', join(folder, 'ada')],
    ['backup', 'verify', join(folder, 'running.backup')],
    ['restore', join(folder, 'stopped.backup'), '--replace', '--data-dir', join(folder, 'eve'), '--node-id', 'eve'],
  ]);
  const node = await nodeOfSet(build, { set: 'single', name: 'ada', folder });
  node.start();
  await node.ready();
  compareStore(findings, what, await storeOf(build, [node]), expected);
  compareFacts(findings, what, await readClusterFacts(node), expected.facts);
  await compareStatus(findings, what, [node], expected);
  await compareShards(findings, what, node, expected);
  const { members } = await node.json<{ members: readonly { readonly tags: Record<string, string> }[] }>([
    'members',
    '--tags',
  ]);
  findings.same(`${what}: the settings file gives the tag zone`, members[0]?.tags['zone'], 'a');
  findings.same(
    `${what}: the settings file gives the endpoint of shop`,
    members[0]?.tags['ep.shop'],
    '127.0.0.1:21999',
  );
  findings.same(`${what}: exit code of an orderly stop`, await node.stop(), 0);

  // The restored cluster has the same name as the original, so they run one after the other to avoid discovering each
  // other.
  const restored = await NodeRun.create(build, 'eve', [
    '--cluster-name',
    'compat-single',
    '--data-dir',
    join(folder, 'eve'),
  ]);
  restored.start();
  await restored.ready();
  const whatRestored = `${what}, restored from a backup`;
  compareStore(findings, whatRestored, await storeOf(build, [restored]), expected, { hasOwnRevisions: true });
  const { clusterId, createdMs: _, ...facts } = expected.facts;
  const came = await readClusterFacts(restored);
  const settings = { ...facts.settings, version: came.settings['version'] };
  compareFacts(findings, whatRestored, came, { ...facts, settings });
  findings.holds(`${whatRestored}: it is another cluster`, came.clusterId !== clusterId, clusterId);
  await restored.stop();
}

/** The nodes start without `--shard-hash` and `--shards`, so both must come from the data. */
async function checkResized(set: SetName, opened: OpenedDataSet): Promise<void> {
  const { build, findings, folder, expected } = opened;
  await runOffline(opened, [
    ['wal', 'verify', join(folder, 'ada')],
    ['restore', join(folder, 'running.backup'), '--replace', '--data-dir', join(folder, 'eve'), '--node-id', 'eve'],
  ]);
  for (const name of ['ada', 'eve']) {
    const isRestored = name === 'eve';
    const what = isRestored ? `${opened.what}, restored from a backup` : opened.what;
    const node = await nodeOfSet(build, { set, name, folder });
    node.start();
    await node.ready();
    compareStore(findings, what, await storeOf(build, [node]), expected, { hasOwnRevisions: isRestored });
    const { version: _, ...settings } = expected.facts.settings;
    const facts = isRestored ? { shardCount: expected.facts.shardCount, settings } : expected.facts;
    compareFacts(findings, what, await readClusterFacts(node), facts);
    await compareShards(findings, what, node, expected);
    if (!isRestored) await compareStatus(findings, what, [node], expected);
    await node.stop('SIGKILL');
  }
}

async function compareShards(findings: Findings, what: string, node: NodeRun, expected: ExpectedSet): Promise<void> {
  const { shards, facts } = expected;
  if (shards === undefined) return;
  await until(
    `${what}: all shards are served`,
    async () => (await node.json<NodeStatusJson>(['status'])).shardsOwned === facts.shardCount,
  );
  const { hash, shardOf, epochMin } = await readShardFacts(node);
  findings.same(`${what}: shard hash`, hash, shards.hash);
  findings.same(`${what}: shards of keys`, shardOf, shards.shardOf);
  findings.holds(`${what}: every fencing token is above ${shards.epochMax}`, epochMin > shards.epochMax, epochMin);
}

async function checkKilled({ build, findings, what, folder, expected }: OpenedDataSet): Promise<void> {
  await runOffline({ build, findings, what }, [['wal', 'verify', join(folder, 'grace')]]);
  const node = await nodeOfSet(build, { set: 'killed', name: 'grace', folder });
  node.start();
  await node.ready();
  compareStore(findings, what, await storeOf(build, [node]), expected);
  compareFacts(findings, what, await readClusterFacts(node), expected.facts);
  await compareStatus(findings, what, [node], expected);
  await node.stop();
}

async function checkVoters(opened: OpenedDataSet): Promise<void> {
  const { build, findings, what, folder, expected } = opened;
  const nodes = await Promise.all(
    VOTERS.map((name) => nodeOfSet(build, { set: 'voters', name, folder, args: ['--tag', `zone=${name}`] })),
  );
  await restoreTogether(opened);
  const everyone = nodes.map(({ gossip }) => gossip).join(',');
  for (const node of nodes) node.start(['--join', everyone]);
  for (const node of nodes) await node.ready();
  compareStore(findings, what, await storeOf(build, nodes), expected);
  compareFacts(findings, what, await readClusterFacts(nodes[0] as NodeRun), expected.facts);
  await compareStatus(findings, what, nodes, expected);
  const { voterCount } = await (nodes[0] as NodeRun).json<NodeStatusJson>(['status']);
  findings.same(`${what}: voters`, voterCount, 3);
  await compareKeys(opened, nodes);
  await findMembersBySnapshot(opened, nodes);
  await Promise.all(nodes.map((node) => node.stop('SIGKILL')));
}

/** Checks that nodes restored from the same backup and peer list form one cluster. */
async function restoreTogether({ build, findings, what, folder }: OpenedDataSet): Promise<void> {
  const restore = ['restore', join(folder, 'running.backup'), '--replace', '--peers', join(folder, 'peers.json')];
  await runOffline({ build, findings, what }, [
    ['wal', 'verify', join(folder, 'n3')],
    ['backup', 'verify', join(folder, 'stopped.backup')],
    [...restore, '--data-dir', join(folder, 'm1'), '--node-id', 'n1'],
    [...restore, '--data-dir', join(folder, 'm2'), '--node-id', 'n2'],
  ]);
  const begun = await runOffline({ build, findings, what }, [
    ['recover', 'inspect', '--json', join(folder, 'm1')],
    ['recover', 'inspect', '--json', join(folder, 'm2')],
  ]);
  const [first, second] = begun.map(({ out }) => (JSON.parse(out) as { readonly clusterId?: string }).clusterId);
  findings.holds(`${what}: restored with --peers, all are of one cluster`, first !== undefined && first === second, [
    first ?? null,
    second ?? null,
  ]);
}

/** Checks that every member uses the original gossip encryption keys, with the primary key first. */
async function compareKeys(
  { findings, what, folder, expected }: OpenedDataSet,
  nodes: readonly NodeRun[],
): Promise<void> {
  const keyring = expected.keyring ?? [];
  const { code, out } = await (nodes[0] as NodeRun).ctl(['keys', 'list']);
  const isWhole = code === 0 && keyring.every((key) => out.includes(`${key} [3/3]`));
  findings.holds(`${what}: every member has both keys of its keyring file`, isWhole, out);
  for (const { name } of nodes) {
    const file = JSON.parse(readFileSync(join(folder, `${name}.keyring`), 'utf8')) as readonly string[];
    findings.same(`${what}: keyring file of ${name}`, file, keyring);
  }
}

/**
 * Checks that a node without join addresses finds the members through the old gossip snapshot, in which only the ports
 * have been updated.
 */
async function findMembersBySnapshot(
  { build, findings, what, folder, expected }: OpenedDataSet,
  nodes: readonly NodeRun[],
): Promise<void> {
  let snapshot = readFileSync(join(folder, 'members.snap'), 'utf8');
  for (const { name, gossip } of nodes) snapshot = snapshot.replaceAll(`127.0.0.1:${expected.ports?.[name]}`, gossip);
  writeFileSync(join(folder, 'n9.snap'), snapshot);
  writeFileSync(join(folder, 'n9.keyring'), JSON.stringify(expected.keyring));
  const files = ['--keyring-file', join(folder, 'n9.keyring'), '--snapshot', join(folder, 'n9.snap')];
  const guest = await NodeRun.create(build, 'n9', [
    ...['--cluster-name', 'compat-voters', '--role', 'non-member', '--in-memory'],
    ...files,
  ]);
  guest.start();
  findings.checked += 1;
  await findings.part(`${what}: a node finds the members by the snapshot of gossip`, () =>
    until('all members are seen', async () => {
      const { code, out } = await guest.ctl(['--json', 'members']);
      if (code !== 0) return false;
      const { members } = JSON.parse(out) as {
        readonly members: readonly { readonly name: string; readonly serfState: string }[];
      };
      return VOTERS.every((name) => members.some((each) => each.name === name && each.serfState === 'alive'));
    }),
  );
  await guest.stop('SIGKILL');
}

/** Runs the offline commands, which read data that no node has open. */
async function runOffline(
  { build, findings, what }: Pick<OpenedDataSet, 'build' | 'findings' | 'what'>,
  commands: readonly (readonly string[])[],
): Promise<readonly RunResult[]> {
  const results = await Promise.all(commands.map((args) => runHosted(build.funknode, args)));
  for (const [index, { code, out, err }] of results.entries()) {
    const command = `funknode ${commands[index]?.slice(0, 2).join(' ')}`;
    findings.holds(`${what}: ${command}`, code === 0, `exit code ${code}: ${(err || out).trim()}`);
  }
  return results;
}

async function storeOf(build: Build, nodes: readonly NodeRun[]): Promise<Store> {
  const kv = await connectKvWithBuild(
    build,
    nodes.map(({ management }) => management),
  );
  try {
    return await readStore(kv, { timeoutMs: 120_000 });
  } finally {
    await kv.close();
  }
}

/** A cluster that was restored from a backup has its own revisions. */
export function compareStore(
  findings: Findings,
  what: string,
  store: Store,
  expected: ExpectedSet,
  { hasOwnRevisions = false }: { hasOwnRevisions?: boolean } = {},
): void {
  const { unsure } = expected;
  const came = summarizeStore(store, unsure);
  findings.holds(`${what}: the store is read whole`, store.isWhole, 'a part');
  const isRevisionRight =
    hasOwnRevisions || unsure !== undefined ? came.revision >= expected.revision : came.revision === expected.revision;
  findings.holds(`${what}: revision ${expected.revision}`, isRevisionRight, came.revision);
  for (const [key, line] of Object.entries(expected.keys))
    findings.same(`${what}: key ${JSON.stringify(key)}`, came.keys[key], line);
  for (const [name, digest] of Object.entries(expected.series))
    findings.same(`${what}: keys ${name}…`, came.series[name], digest);
  const strangers = Object.keys(came.keys).filter((key) => !(key in expected.keys));
  findings.same(`${what}: keys that were never written`, strangers, []);
}

/** Ignores settings that later versions added. Existing settings must be unchanged. */
export function compareFacts(
  findings: Findings,
  what: string,
  came: ClusterFacts,
  expected: Partial<ClusterFacts>,
): void {
  const { settings = {}, ...facts } = expected;
  for (const [name, value] of Object.entries(facts))
    findings.same(`${what}: ${name}`, came[name as keyof ClusterFacts], value);
  for (const [name, value] of Object.entries(settings))
    findings.same(`${what}: shards settings: ${name}`, came.settings[name], value);
}

async function compareStatus(
  findings: Findings,
  what: string,
  nodes: readonly NodeRun[],
  expected: ExpectedSet,
): Promise<void> {
  for (const node of nodes) {
    const { stamp, mapVersion, timing } = await node.json<NodeStatusJson>(['status']);
    findings.same(`${what}: stamp of ${node.name}`, stamp, expected.stamps[node.name]);
    const hasRisen = mapVersion >= expected.mapVersion;
    findings.holds(`${what}: the shard map's version never falls below ${expected.mapVersion}`, hasRisen, mapVersion);
    for (const [name, value] of Object.entries(expected.timing ?? {}))
      findings.same(`${what}: timing of ${node.name}: ${name}`, timing[name], value);
  }
}
