/**
 * Tests that the counters of a restored or forced cluster start above every value that earlier clusters issued. See
 * raft.md I-29.
 */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { concatBytes, utf8 } from '../../../src/base/bytes.ts';
import { logOfNewCluster } from '../../../src/core/cluster/identity/cluster-creation.ts';
import { copyOfLog } from '../../../src/core/cluster/replica/recovered-state.ts';
import { ReplicatedState } from '../../../src/core/cluster/replica/replicated-state.ts';
import { readDirectory } from '../../../src/io/storage/data-directory.ts';
import type { Backup } from '../../../src/model/cluster/backup.ts';
import { type ClusterId, type DataId, type LogIndex, memberId, type NodeId } from '../../../src/model/ids.ts';
import type { Entry } from '../../../src/model/cluster/log.ts';
import { copyDirectory, forceNewCluster, type RestoreOptions, restoreBackup, setAside } from '../../../src/offline.ts';
import { encodeKvCommand } from '../../../src/wire/command/command.ts';
import { encodeKvItem, type KvItem } from '../../../src/wire/kv/batch.ts';
import { type BackupFile, decodeBackup, encodeBackup } from '../../../src/wire/raft/backup-file.ts';
import { tempDir } from '../../support/temp-dir.ts';

const N1 = 'n1' as NodeId;
const TAKEN_AT = Date.UTC(2027, 0, 31, 12);
const HOUR_MS = 3_600_000;
const YEAR_MS = 365 * 24 * HOUR_MS;
const PUT: KvItem = { kind: 'store', operation: { kind: 'put', key: utf8('a'), value: utf8('1'), prevKv: false } };
const ADD_USER: KvItem = { kind: 'auth', change: { kind: 'addUser', user: 'ann', passwordHash: '' } };

const root: string = tempDir('floor');
const newFolder = (): string => join(tempDir('n', root), 'data');

function toFile(backup: Backup): BackupFile {
  return decodeBackup(concatBytes([...encodeBackup(backup)])) as BackupFile;
}

function entryAfter({ index, term }: Pick<Entry, 'index' | 'term'>, items: readonly KvItem[]): Entry {
  const data = encodeKvCommand(
    TAKEN_AT,
    items.map((item) => encodeKvItem(item)),
  );
  return { index: (index + 1) as LogIndex, term, kind: 'command', data };
}

function backupWith(items: readonly KvItem[]): BackupFile {
  const creation = { clusterName: 'demo', createdMs: TAKEN_AT, shardCount: 8 };
  const log = logOfNewCluster(memberId(N1, '0123456789abcdef' as DataId), creation);
  const written = items.length === 0 ? [] : [entryAfter(log.entries.at(-1) as Entry, items)];
  const copy = copyOfLog({ ...log, entries: [...log.entries, ...written] }, 'OOOOOOOOOOOOOOOOOOOOOA' as ClusterId);
  assert.ok(copy !== undefined);
  return toFile({ ...copy, takenBy: N1, takenAt: TAKEN_AT });
}

function stateIn(folder: string): ReplicatedState {
  const { snapshot } = readDirectory(folder).log;
  assert.ok(snapshot !== undefined);
  const state = new ReplicatedState();
  state.restore(snapshot.meta, snapshot.bytes);
  return state;
}

/** Returns a function that sets the wall clock. */
function mockClock(t: TestContext): (nowMs: number) => void {
  const now = t.mock.method(Date, 'now');
  return (nowMs) => now.mock.mockImplementation(() => nowMs);
}

async function restored(backup: BackupFile, options: RestoreOptions = {}): Promise<string> {
  const folder = newFolder();
  await restoreBackup(folder, backup, { replace: true, ...options });
  return folder;
}

/** Asserts that `later` exceeds the values that `earlier` would reach in an hour at the documented rates. */
function assertAnHourAbove(later: ReplicatedState, earlier: ReplicatedState): void {
  assert.ok(later.kv.revision - earlier.kv.revision >= 3_600 * 999_000, 'revision');
  assert.ok(later.appliedIndex - earlier.appliedIndex >= 3_600 * 39_000, 'index');
  assert.ok(later.appliedTerm - earlier.appliedTerm >= 3_600 * 9, 'term');
}

describe('the counters of a restored cluster', () => {
  it('increase when the same backup is restored twice, and when an older backup is restored after a newer one', async (t) => {
    const setClock = mockClock(t);
    const older = backupWith([PUT, ADD_USER]);
    setClock(TAKEN_AT + HOUR_MS);
    const first = await restored(older);
    const newer = toFile(await copyDirectory(first));
    let last = stateIn(first);
    for (const [hours, backup] of [older, newer, older].entries()) {
      setClock(TAKEN_AT + (hours + 2) * HOUR_MS);
      const state = stateIn(await restored(backup));
      assertAnHourAbove(state, last);
      assert.ok(state.kv.auth.revision > last.kv.auth.revision + 1_000_000);
      last = state;
    }
  });

  it('increase when a new cluster is forced from an old copy of a data directory', async (t) => {
    const setClock = mockClock(t);
    setClock(TAKEN_AT);
    const copy = await restored(backupWith([PUT]));
    setClock(TAKEN_AT + HOUR_MS);
    const lost = stateIn(await restored(backupWith([PUT])));
    setClock(TAKEN_AT + 2 * HOUR_MS);
    await forceNewCluster(copy);
    assertAnHourAbove(stateIn(copy), lost);
  });

  it('increase on the first of several peers, whose vote every other peer needs to be elected', async (t) => {
    const setClock = mockClock(t);
    const backup = backupWith([PUT]);
    const peers = ['n2', 'n1', 'n3'] as NodeId[];
    setClock(TAKEN_AT);
    const lost = stateIn(await restored(backup, { nodeId: N1, peers }));
    setClock(TAKEN_AT + HOUR_MS);
    const first = stateIn(await restored(backup, { nodeId: N1, peers }));
    assertAnHourAbove(first, lost);
    setClock(TAKEN_AT + 2 * HOUR_MS);
    const second = stateIn(await restored(backup, { nodeId: 'n2' as NodeId, peers }));
    assert.ok(second.appliedIndex < first.appliedIndex && second.appliedTerm <= first.appliedTerm);
    assert.deepEqual(second.configuration.votersOutgoing, [first.configuration.voters[0]]);
  });

  for (const [what, items] of [
    ['no keys', []],
    ['keys', [PUT]],
    ['history', [{ kind: 'keepHistory', limits: { revisions: 1_000, ageMs: 0, bytes: 0 } }, PUT]],
  ] as const)
    it(`make a watch from a lost revision fail as compacted, after a backup with ${what}`, async (t) => {
      mockClock(t)(TAKEN_AT);
      const { kv } = stateIn(await restored(backupWith(items)));
      kv.watchers.open(1, { key: utf8('a'), rangeEnd: utf8(''), startRevision: 1_050_007, prevKv: false });
      kv.watchers.catchUp(100);
      assert.deepEqual(
        kv.watchers.take().map(({ outcome }) => outcome.kind),
        ['compacted'],
      );
    });

  it('remain safe integers up to the highest floor, as do session IDs', async () => {
    const state = stateIn(await restored(backupWith([PUT]), { tokenFloor: new Date(Date.UTC(2200, 0)) }));
    const last = { index: state.appliedIndex, term: state.appliedTerm };
    const applied = state.apply(entryAfter(last, [{ kind: 'openSession' }, { kind: 'openSession' }, PUT]));
    assert.ok(applied.kind === 'kv');
    const sessions = applied.replies.flatMap((reply) =>
      reply.kind === 'done' && reply.result.kind === 'session' ? [reply.result.session] : [],
    );
    assert.equal(new Set(sessions).size, 2);
    assert.ok([...sessions, state.kv.revision].every(Number.isSafeInteger));
    assert.ok(state.kv.revision > 5e15);
  });
});

describe('a restore with an incorrect clock', () => {
  const refusal = (message: RegExp): object => ({ code: 'FUNK_TOKEN_FLOOR', exitCode: 78, message });

  for (const [nowMs, message] of [
    [60_000, /shows 1970-01-01T00:01:00.000Z, which is implausible.*--token-floor/],
    [TAKEN_AT - HOUR_MS, /before the backup was taken \(2027-01-31T12:00:00.000Z\)/],
    [TAKEN_AT + 11 * YEAR_MS, /more than ten years after/],
  ] as const)
    it(`is rejected at ${new Date(nowMs).toISOString()}, unless the time is given explicitly`, async (t) => {
      const setClock = mockClock(t);
      setClock(TAKEN_AT);
      const lost = stateIn(await restored(backupWith([PUT])));
      setClock(nowMs);
      const folder = newFolder();
      await assert.rejects(restoreBackup(folder, backupWith([PUT]), { replace: true }), refusal(message));
      assert.equal(existsSync(join(folder, 'CLUSTER')), false);
      await restoreBackup(folder, backupWith([PUT]), { replace: true, tokenFloor: new Date(TAKEN_AT + HOUR_MS) });
      assertAnHourAbove(stateIn(folder), lost);
    });

  it('is rejected after an earlier restore whose clock was ahead, with the time to specify', async (t) => {
    const setClock = mockClock(t);
    setClock(TAKEN_AT + YEAR_MS);
    const folder = await restored(backupWith([PUT]));
    const ahead = stateIn(folder);
    setClock(TAKEN_AT + HOUR_MS);
    const needed = /already issued fencing tokens for times up to 2028-01-31T12:00:00.001Z/;
    await assert.rejects(forceNewCluster(folder), refusal(needed));
    await assert.rejects(forceNewCluster(folder, undefined, { tokenFloor: new Date(TAKEN_AT) }), refusal(needed));
    // The backup does not reveal the earlier restore, but the data that was set aside does.
    await setAside(folder);
    await assert.rejects(restoreBackup(folder, backupWith([PUT]), { replace: true }), refusal(needed));
    await restoreBackup(folder, backupWith([PUT]), {
      replace: true,
      tokenFloor: new Date(TAKEN_AT + YEAR_MS + HOUR_MS),
    });
    assertAnHourAbove(stateIn(folder), ahead);
  });

  it('rejects a floor that is out of range or not a valid time', async () => {
    for (const tokenFloor of [new Date(0), new Date(Date.UTC(2300, 0))])
      await assert.rejects(restored(backupWith([]), { tokenFloor }), refusal(/must be between 2025/));
    await assert.rejects(restored(backupWith([]), { tokenFloor: new Date('soon') }), /tokenFloor.*valid Date/);
  });
});
