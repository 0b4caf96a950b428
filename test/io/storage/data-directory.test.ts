// Command: npm run test:real
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterEach, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import type { LogIndex, NodeId, Term } from '../../../src/model/ids.ts';
import { openDataDirectory } from '../../../src/io/storage/data-directory.ts';
import type { DataDirectory } from '../../../src/io/storage/data-directory.ts';
import { chooseSlot } from '../../../src/io/storage/data-slots.ts';
import {
  DamagedLogError,
  DataLostError,
  DirectoryLockedError,
  DirectoryUnusableError,
  IdentityMismatchError,
  StorageError,
  StoreClosedError,
  StoreRefusedError,
} from '../../../src/io/storage/disk-errors.ts';
import { openMemoryStorage } from '../../../src/io/storage/memory-log.ts';
import { walDump } from '../../../src/io/offline/wal-dump.ts';
import { encodeConfiguration } from '../../../src/wire/raft/entry.ts';
import { FormatFault } from '../../../src/wire/raft/format-fault.ts';
import { encodeIdentity } from '../../../src/wire/raft/identity.ts';
import type { LogRecord } from '../../../src/wire/raft/record.ts';
import { tempDir } from '../../support/temp-dir.ts';
import { CLUSTER, CONFIGURATION, entries, entry, snapshotMeta } from './log-model.ts';
import { refusal } from './refusal.ts';

const root: string = tempDir('storage');
const term = 1 as Term;
let folders = 0;

function newPath(): string {
  folders += 1;
  return join(root, String(folders));
}

/**
 * Writes the data of a cluster member with `count` log entries, the first of which is the configuration that lists it.
 */
async function writeMember(path: string, count = 3): Promise<DataDirectory> {
  const directory = await openDataDirectory(path, { nodeId: 'n1' as NodeId, segmentBytes: 64 * 1024 });
  await directory.log.identify(CLUSTER);
  const data = encodeConfiguration({ ...CONFIGURATION, voters: [directory.memberId] });
  const first = { index: 1 as LogIndex, term, kind: 'config' as const, data };
  await directory.log.persist({
    batchSeq: 1,
    underTerm: term,
    hardState: { term, vote: directory.memberId },
    entries: [first, ...entries(2, count - 1, 1)],
  });
  return directory;
}

interface Held {
  readonly said: Record<string, unknown>;
  readonly child: ChildProcess;
  letGo(): Promise<number | null>;
}

const children: Set<ChildProcess> = new Set();

function start(program: string, args: readonly string[]): ChildProcess {
  const path = fileURLToPath(new URL(`./programs/${program}.js`, import.meta.url));
  const child = spawn(process.execPath, [path, ...args], { stdio: ['pipe', 'pipe', 'inherit'] });
  children.add(child);
  child.once('exit', () => children.delete(child));
  return child;
}

async function hold(...args: string[]): Promise<Held> {
  const child = start('hold-directory', args);
  const exited = once(child, 'exit') as Promise<[number | null]>;
  const lines = createInterface({ input: child.stdout as NodeJS.ReadableStream });
  const [line] = (await once(lines, 'line')) as [string];
  return {
    said: JSON.parse(line) as Record<string, unknown>,
    child,
    letGo: async () => {
      child.stdin?.end();
      return (await exited)[0];
    },
  };
}

afterEach(() => {
  for (const child of children) child.kill('SIGKILL');
});

describe('a data directory', () => {
  it('stores the node ID, data ID, cluster ID, vote and log', async () => {
    const path = newPath();
    const first = await writeMember(path);
    assert.equal(first.isNew, true);
    assert.equal(first.hasVote, false);
    assert.match(first.dataId, /^[0-9a-f]{16}$/);
    await first.release();
    const second = await openDataDirectory(path);
    assert.deepEqual([second.nodeId, second.dataId, second.log.clusterId], [first.nodeId, first.dataId, CLUSTER]);
    assert.deepEqual([second.isNew, second.hasVote], [false, true]);
    assert.deepEqual(second.log.recovered.hardState, { term, vote: first.memberId });
    assert.deepEqual(
      second.log.recovered.entries.slice(1).map(({ data }) => [...data]),
      entries(2, 2, 1).map(({ data }) => [...data]),
    );
    await second.release();
  });

  it('generates a node ID of 16 hex digits, and keeps it', async () => {
    const path = newPath();
    const first = await openDataDirectory(path);
    assert.match(first.nodeId, /^[0-9a-f]{16}$/);
    await first.release();
    const second = await openDataDirectory(path);
    assert.equal(second.nodeId, first.nodeId);
    await second.release();
  });

  it('resolves batches in order, and installs and saves snapshots through the disk thread', async () => {
    const path = newPath();
    const { log, release, stats } = await writeMember(path);
    const order: number[] = [];
    await Promise.all(
      Array.from({ length: 300 }, (_, i) =>
        log.persist({ batchSeq: i + 2, underTerm: term, entries: [entry(i + 4, 1, 500)] }).then(() => order.push(i)),
      ),
    );
    assert.deepEqual(
      order,
      Array.from({ length: 300 }, (_, i) => i),
    );
    const state = new Uint8Array(150_000).fill(3);
    await log.saveSnapshot(snapshotMeta(200, 1), state, 150);
    assert.ok(stats().batches < 300, 'what waited together was written together');
    assert.equal(stats().snapshots, 1);
    await release();
    const second = await openDataDirectory(path);
    assert.deepEqual(Buffer.from(second.log.recovered.snapshot?.bytes ?? []), Buffer.from(state));
    assert.deepEqual([second.log.recovered.entries[0]?.index, second.log.recovered.entries.at(-1)?.index], [150, 303]);
    await second.log.installSnapshot(snapshotMeta(900, 1), state);
    await second.log.persist({ batchSeq: 1, underTerm: term, entries: [entry(901, 1)] });
    await second.release();
    const third = await openDataDirectory(path);
    assert.deepEqual(
      third.log.recovered.entries.map(({ index }) => index),
      [901],
    );
    assert.deepEqual(third.log.recovered.snapshot?.meta, snapshotMeta(900, 1));
    // The snapshot is from a term that this member has never seen, so it has cast no vote in that term.
    await third.log.installSnapshot(snapshotMeta(1_000, 7), state);
    await third.release();
    const fourth = await openDataDirectory(path);
    assert.deepEqual(fourth.log.recovered.hardState, { term: 7, vote: null });
    await fourth.release();
  });

  it('belongs to one cluster permanently', async () => {
    const { log, release } = await writeMember(newPath());
    await log.identify(CLUSTER);
    await refusal(log.identify('BBBBBBBBBBBBBBBBBBBBBB' as typeof CLUSTER), StoreRefusedError);
    await release();
  });

  it('settles every call after it has been released', async () => {
    const { log, release } = await writeMember(newPath());
    const last = log.persist({ batchSeq: 2, underTerm: term, entries: [entry(4, 1)] });
    await release();
    await last;
    await refusal(log.persist({ batchSeq: 3, underTerm: term }), StoreClosedError);
    await release();
  });

  it('is rejected with 78 and left unchanged if it belongs to another node', async () => {
    const path = newPath();
    await (await writeMember(path)).release();
    const error = await refusal(openDataDirectory(path, { nodeId: 'n2' as NodeId }), IdentityMismatchError);
    assert.equal(error.exitCode, 78);
    assert.match(error.message, /belongs to node n1, not to n2/);
    await (await openDataDirectory(path, { nodeId: 'n1' as NodeId })).release();
  });

  it('R-1: is rejected with 65 on every start if its log is missing, with a message that explains what to do', async () => {
    const path = newPath();
    await (await writeMember(path)).release();
    rmSync(join(path, 'wal'), { recursive: true });
    for (let i = 0; i < 2; i++) {
      const error = await refusal(openDataDirectory(path), DataLostError);
      assert.equal(error.exitCode, 65);
      assert.match(error.message, /set the data aside \(funknode recover rejoin\) and start the node again/i);
    }
  });

  it('becomes a new member with the same name if it loses its log before joining a cluster', async () => {
    const path = newPath();
    const first = await openDataDirectory(path);
    await first.release();
    rmSync(join(path, 'wal'), { recursive: true });
    const second = await openDataDirectory(path);
    assert.equal(second.nodeId, first.nodeId);
    assert.notEqual(second.dataId, first.dataId);
    await second.release();
  });

  it('R-2: is rejected with 65, the file and the offset on every start if a byte in the middle of the log is flipped', async () => {
    const path = newPath();
    const { log, release } = await writeMember(path);
    for (let i = 0; i < 4; i++) await log.persist({ batchSeq: i + 2, underTerm: term, entries: [entry(i + 4, 1)] });
    await release();
    const segment = join(path, 'wal', readdirSync(join(path, 'wal'))[0] ?? '');
    const bytes = readFileSync(segment);
    bytes[4096 + 200] = (bytes[4096 + 200] ?? 0) ^ 1;
    writeFileSync(segment, bytes);
    for (let i = 0; i < 3; i++) {
      const error = await refusal(openDataDirectory(path), DamagedLogError);
      assert.deepEqual([error.exitCode, error.file, error.offset], [65, segment, 4096]);
      assert.deepEqual(readFileSync(segment), bytes);
    }
  });

  it('opens with a torn last record, and reports what was torn', async () => {
    const path = newPath();
    const { log, release } = await writeMember(path);
    await log.persist({ batchSeq: 2, underTerm: term, entries: entries(4, 8, 1, 1500) });
    await release();
    const segment = join(path, 'wal', readdirSync(join(path, 'wal'))[0] ?? '');
    const bytes = readFileSync(segment);
    // The three-slot batch is followed by the seal from the graceful stop. Simulate a power failure before either was
    // complete.
    const seal = bytes.lastIndexOf(Buffer.from('FNBT'));
    bytes.fill(0, seal - 4096);
    writeFileSync(segment, bytes);
    const again = await openDataDirectory(path);
    assert.equal(again.log.recovered.entries.length, 3);
    assert.deepEqual(again.log.recovered.tornTail, { term: 1, index: 11 });
    await again.release();
  });

  it('is rejected, naming the file, if its identity is corrupt or from a newer version', async () => {
    const path = newPath();
    const { nodeId, dataId, release } = await writeMember(path);
    await release();
    const file = join(path, 'IDENTITY');
    const good = readFileSync(file, 'latin1');
    writeFileSync(file, good.replace('n1', 'n2'));
    assert.equal((await refusal(openDataDirectory(path), DamagedLogError)).file, file);
    rmSync(file);
    assert.equal((await refusal(openDataDirectory(path), DamagedLogError)).file, file);
    writeFileSync(file, encodeIdentity({ nodeId, dataId, createdAt: 0 }));
    await (await openDataDirectory(path)).release();
  });

  it('starts over as a new member with the old data moved aside, even after a crash partway through', async () => {
    const path = newPath();
    const old = await writeMember(path);
    const fresh = await old.startOver();
    assert.deepEqual([fresh.nodeId, fresh.isNew, fresh.hasVote], [old.nodeId, true, false]);
    assert.notEqual(fresh.dataId, old.dataId);
    assert.equal(fresh.log.clusterId, undefined);
    await refusal(openDataDirectory(path), DirectoryLockedError);
    const [aside = ''] = readdirSync(join(path, 'quarantine'));
    assert.deepEqual(readdirSync(join(path, 'quarantine', aside)).sort(), ['CLUSTER', 'IDENTITY', 'snap', 'wal']);
    await fresh.log.identify(CLUSTER);
    await fresh.release();
    writeFileSync(join(path, 'ASIDE'), 'later\n');
    rmSync(join(path, 'IDENTITY')); // Simulate a crash after the first move.
    const third = await openDataDirectory(path, { nodeId: 'n3' as NodeId });
    assert.deepEqual([third.nodeId, third.isNew], ['n3', true]);
    assert.equal(existsSync(join(path, 'ASIDE')), false);
    await third.release();
  });

  it('can be inspected without being modified', async () => {
    const path = newPath();
    const { release } = await writeMember(path);
    await release();
    const dump = walDump(path);
    const kinds = dump.segments.flatMap(({ batches }) =>
      batches.map(({ records }) => (records as LogRecord[]).map(({ kind }) => kind)),
    );
    assert.deepEqual(kinds, [['hardState', 'entry', 'entry', 'entry'], ['seal']]);
    assert.ok(!(dump.verdict instanceof StorageError) && dump.verdict.entries.length === 3);
    const file = dump.segments[0]?.file ?? '';
    const bytes = readFileSync(file);
    bytes[4300] = (bytes[4300] ?? 0) ^ 1;
    writeFileSync(file, bytes);
    assert.ok(walDump(path).verdict instanceof DamagedLogError);
    assert.ok(walDump(path).segments[0]?.batches[0]?.records instanceof FormatFault);
    assert.deepEqual(readFileSync(file), bytes);
  });

  it('is rejected with 78 if it cannot be created', async () => {
    const path = newPath();
    writeFileSync(path, 'a file');
    assert.equal((await refusal(openDataDirectory(path), DirectoryUnusableError)).exitCode, 78);
  });

  it('P-62: is rejected with 78 while its node is running, and is free as soon as that node is killed', async () => {
    const path = newPath();
    const held = await hold(path);
    const error = await refusal(openDataDirectory(path), DirectoryLockedError);
    assert.equal(error.exitCode, 78);
    assert.ok(error.message.includes(path) && error.message.includes(String(held.child.pid)));
    const second = await hold(path);
    assert.equal(second.said['code'], 'FUNK_DIRECTORY_LOCKED');
    assert.equal(await second.letGo(), 78);
    const exited = once(held.child, 'exit');
    held.child.kill('SIGKILL');
    await exited;
    await (await openDataDirectory(path)).release();
    assert.ok(existsSync(join(path, 'LOCK')), 'the lock file stays');
  });

  it('cannot be opened twice in the same process either', async () => {
    const path = newPath();
    const first = await openDataDirectory(path);
    await refusal(openDataDirectory(path), DirectoryLockedError);
    await first.release();
    await (await openDataDirectory(path)).release();
  });

  it('I-6: loses no acknowledged write when its process is repeatedly killed under load', async () => {
    const path = newPath();
    let floor = 0;
    for (let round = 0; round < 4; round++) {
      const child = start('write-load', [path]);
      const exited = once(child, 'exit');
      const lines = createInterface({ input: child.stdout as NodeJS.ReadableStream });
      const wanted = floor + 700 + round * 150;
      let acknowledged = floor;
      for await (const line of lines) {
        acknowledged = Math.max(acknowledged, Number(line));
        if (acknowledged >= wanted) child.kill('SIGKILL');
      }
      await exited;
      assert.ok(acknowledged >= wanted, `the writer stopped by itself at ${acknowledged}`);
      const directory = await openDataDirectory(path);
      const { entries: found, snapshot } = directory.log.recovered;
      const last = found.at(-1)?.index ?? 0;
      assert.ok(last >= acknowledged, `${acknowledged} was acknowledged, ${last} is there`);
      assert.ok((snapshot?.meta.lastLog.index ?? 0) >= 500);
      for (const { index, term: own, data } of found)
        assert.deepEqual(Buffer.from(data), Buffer.from(entry(index, own, index % 700).data));
      floor = last;
      await directory.release();
    }
  });
});

describe('default slot selection', () => {
  it('gives three nodes that start together three slots, and the same three after a restart', async () => {
    const base = newPath();
    const startThree = (): Promise<Held[]> => Promise.all([1, 2, 3].map(() => hold('--slot', base, 'demo')));
    const paths = (held: readonly Held[]): unknown[] => held.map(({ said }) => said['path']).sort();
    const ids = (held: readonly Held[]): unknown[] => held.map(({ said }) => said['nodeId']).sort();
    const wanted = [1, 2, 3].map((n) => join(base, 'funknode', 'demo', String(n)));
    const first = await startThree();
    assert.deepEqual(paths(first), wanted);
    assert.equal(new Set(ids(first)).size, 3);
    for (const held of first) assert.equal(await held.letGo(), 0);
    const second = await startThree();
    assert.deepEqual(paths(second), wanted);
    assert.deepEqual(ids(second), ids(first));
    assert.deepEqual(
      second.map(({ said }) => said['hasVote']),
      [true, true, true],
    );
    for (const held of second) await held.letGo();
    assert.deepEqual(readdirSync(join(base, 'funknode', 'demo')).sort(), ['.slots', '1', '2', '3']);
  });

  it('prefers a slot whose node is still a voter', async () => {
    const base = newPath();
    const folder = join(base, 'funknode', 'demo');
    await (await openDataDirectory(join(folder, '1'))).release();
    await (await writeMember(join(folder, '2'))).release();
    const choice = await chooseSlot(base, 'demo');
    assert.equal(choice.path, join(folder, '2'));
    const next = await chooseSlot(base, 'demo');
    assert.equal(next.path, join(folder, '1'));
    const fresh = await chooseSlot(base, 'demo');
    assert.equal(fresh.path, join(folder, '3'));
    for (const { lock } of [choice, next, fresh]) lock.release();
  });

  it('prefers the slot with the most up-to-date log among several voters', async () => {
    const base = newPath();
    const folder = join(base, 'funknode', 'demo');
    for (const slot of ['1', '2', '3']) {
      await (await writeMember(join(folder, slot), slot === '2' ? 4 : 3)).release();
    }
    const choices = [await chooseSlot(base, 'demo'), await chooseSlot(base, 'demo')];
    assert.deepEqual(
      choices.map(({ path }) => path),
      [join(folder, '2'), join(folder, '1')],
    );
    for (const { lock } of choices) lock.release();
  });

  it('gives a named node its own slot, and never another node’s', async () => {
    const base = newPath();
    const folder = join(base, 'funknode', 'demo');
    await (await writeMember(join(folder, '1'))).release();
    await (await openDataDirectory(join(folder, '2'), { nodeId: 'n2' as NodeId })).release();
    const own = await chooseSlot(base, 'demo', { nodeId: 'n2' as NodeId });
    const stranger = await chooseSlot(base, 'demo', { nodeId: 'n7' as NodeId });
    assert.deepEqual([own.path, stranger.path], [join(folder, '2'), join(folder, '3')]);
    for (const { lock } of [own, stranger]) lock.release();
  });

  it('does not silently skip a corrupt slot', async () => {
    const base = newPath();
    const folder = join(base, 'funknode', 'demo');
    await (await writeMember(join(folder, '1'))).release();
    const segment = join(folder, '1', 'wal', readdirSync(join(folder, '1', 'wal'))[0] ?? '');
    const bytes = readFileSync(segment);
    bytes[4100] = (bytes[4100] ?? 0) ^ 1;
    writeFileSync(segment, bytes);
    const held = await hold('--slot', base, 'demo');
    assert.equal(held.said['code'], 'FUNK_DAMAGED_LOG');
    assert.equal(await held.letGo(), 65);
  });

  it('never lets a cluster name escape the base directory', async () => {
    const base = newPath();
    for (const name of ['..', 'a/../../b', '.', '']) {
      const { path, lock } = await chooseSlot(base, name);
      assert.ok(path.startsWith(`${join(base, 'funknode')}/`), path);
      assert.equal(path.split('/').length, join(base, 'funknode').split('/').length + 2, path);
      lock.release();
    }
  });
});

describe('in-memory storage', () => {
  it('persists nothing, and is a new member on each start', async () => {
    const first = openMemoryStorage({ nodeId: 'n1' as NodeId });
    await first.log.identify(CLUSTER);
    await first.log.persist({ batchSeq: 1, underTerm: term, hardState: { term, vote: null } });
    await first.log.saveSnapshot(snapshotMeta(1, 1), new Uint8Array(3), 1);
    assert.equal(first.log.clusterId, CLUSTER);
    await first.release();
    await assert.rejects(first.log.persist({ batchSeq: 2, underTerm: term }), StoreClosedError);
    const second = openMemoryStorage({ nodeId: 'n1' as NodeId });
    assert.equal(second.log.clusterId, undefined);
    assert.deepEqual(second.log.recovered.entries, []);
    assert.notEqual(second.dataId, first.dataId);
  });
});
