/**
 * Tests that replacing a directory's data is atomic. After any power failure, the directory holds either the complete
 * old data or the complete new data. See raft.md 14, R-1, R-4 and R-5.
 */
// Command: npm run test:proofs
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { utf8 } from '../../../src/base/bytes.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import { logOfNewCluster } from '../../../src/core/cluster/identity/cluster-creation.ts';
import { copyOfLog } from '../../../src/core/cluster/replica/recovered-state.ts';
import type { StateCopy } from '../../../src/model/cluster/backup.ts';
import { type ClusterId, type LogIndex, memberId, NO_INDEX, type NodeId, type DataId } from '../../../src/model/ids.ts';
import { finishMovingAside, moveDataAside } from '../../../src/io/storage/quarantine.ts';
import { readDirectory } from '../../../src/io/storage/data-directory.ts';
import { initializeNewCluster, stateOfCopy } from '../../../src/io/offline/new-cluster.ts';
import type { Entry } from '../../../src/model/cluster/log.ts';
import { encodeKvCommand } from '../../../src/wire/command/command.ts';
import { encodeKvItem } from '../../../src/wire/kv/batch.ts';
import { budget } from '../../budget.ts';
import { explore, KEEP_ALL, LOSE_ALL, PowerCut, SimulatedDisk } from './simulated-disk.ts';

const CRASHES_PER_POINT = budget({ full: 10, long: 256 });
const FOLDER = '/data';
const NODE = 'n1' as NodeId;
const OLD = 'OOOOOOOOOOOOOOOOOOOOOA' as ClusterId;
const NEW = 'NNNNNNNNNNNNNNNNNNNNNA' as ClusterId;
const OLD_DATA_ID = '0000000000000001' as DataId;
const NEW_DATA_ID = '0000000000000002' as DataId;

const founded = logOfNewCluster(memberId(NODE, OLD_DATA_ID), { clusterName: 'demo', createdMs: 7, shardCount: 12 });
const last = founded.entries.at(-1) as Entry;
/** With a key, the snapshot is written in parts. */
const put = encodeKvItem({
  kind: 'store',
  operation: { kind: 'put', key: utf8('a'), value: utf8('1'), prevKv: false },
});
const written: Entry = {
  index: (last.index + 1) as LogIndex,
  term: last.term,
  kind: 'command',
  data: encodeKvCommand(7, [put]),
};
const created = copyOfLog({ ...founded, entries: [...founded.entries, written] }, OLD) as StateCopy;

function begin(disk: SimulatedDisk, clusterId: ClusterId, dataId: DataId, aside: string | undefined): void {
  const names = { clusterId, voters: new Map([[NODE, dataId]]) };
  initializeNewCluster(
    disk,
    FOLDER,
    {
      nodeId: NODE,
      old: stateOfCopy(created),
      names,
      replacesOld: true,
      now: 1,
      floor: { timeMs: Date.UTC(2027, 0), isStated: true },
      earlierIndex: NO_INDEX,
      segmentBytes: 16 * 1024,
    },
    aside,
  );
}

function emptyDisk(): SimulatedDisk {
  const disk = new SimulatedDisk();
  disk.makeDirectory(FOLDER);
  disk.syncDirectory('');
  return disk;
}

function oldDisk(): SimulatedDisk {
  const disk = emptyDisk();
  begin(disk, OLD, OLD_DATA_ID, undefined);
  return disk.afterCrash(LOSE_ALL);
}

/**
 * Returns the cluster that the directory's data belongs to, or undefined if there is no data. Throws if the data is
 * corrupt.
 */
function clusterIn(disk: SimulatedDisk, folder = FOLDER): ClusterId | undefined {
  const { identity, clusterId, log } = readDirectory(folder, disk);
  if (identity === undefined) {
    assert.equal(clusterId, undefined);
    return undefined;
  }
  assert.equal(identity.dataId, clusterId === OLD ? OLD_DATA_ID : NEW_DATA_ID);
  assert.equal(log.snapshot?.meta.clusterId, clusterId);
  assert.deepEqual(log.snapshot?.meta.configuration.voters, [memberId(NODE, identity.dataId)]);
  assert.equal(log.hardState.vote, null);
  return clusterId;
}

interface Change {
  readonly before: () => SimulatedDisk;
  readonly make: (disk: SimulatedDisk) => void;
  readonly from: ClusterId | undefined;
  readonly to: ClusterId | undefined;
}

/** Cuts the power before each operation of the change, and again before each operation of the following startup. */
function cutEverywhere({ before, make, from, to }: Change): number {
  const random = new SeededRandom(5);
  let recoveries = 0;
  for (let cut = 0; ; cut++) {
    const disk = before();
    disk.cutPowerAfter(cut);
    const isDone = survives(() => make(disk));
    const look = (found: SimulatedDisk, where: string): void => {
      const wasUnderWay = finishMovingAside(found, FOLDER);
      const cluster = clusterIn(found);
      assert.ok(cluster === from || cluster === to, `${where}: ${cluster}`);
      if (isDone || wasUnderWay) assert.equal(cluster, to, `${where}: what was done stays done`);
      if (from !== undefined && cluster === to) assert.equal(clusterIn(found, `${FOLDER}/quarantine/then`), from);
      assert.deepEqual(
        found.list(FOLDER).filter((name) => name === 'incoming' || name === 'ASIDE' || name.endsWith('.tmp')),
        [],
        `${where}: nothing is left over`,
      );
      // Rerunning the command must complete the change.
      if (cluster !== to) {
        make(found);
        assert.equal(clusterIn(found), to, where);
      }
    };
    recoveries += explore(
      CRASHES_PER_POINT,
      () => random.next(),
      (chooser) => {
        look(disk.afterCrash(chooser), `cut ${cut}`);
      },
    );
    for (let second = 0; ; second++) {
      const again = disk.afterCrash(KEEP_ALL);
      again.cutPowerAfter(second);
      const isFinished = survives(() => finishMovingAside(again, FOLDER));
      for (const chooser of [LOSE_ALL, KEEP_ALL]) look(again.afterCrash(chooser), `cuts ${cut} and ${second}`);
      recoveries += 2;
      if (isFinished) break;
    }
    if (isDone) return recoveries;
  }
}

function survives(work: () => void): boolean {
  try {
    work();
    return true;
  } catch (error) {
    if (error instanceof PowerCut) return false;
    throw error;
  }
}

describe('a data directory that a command replaces', () => {
  it('R-4: holds either the forced cluster or the old one, and never loses the old data', () => {
    const make = (disk: SimulatedDisk): void => begin(disk, NEW, NEW_DATA_ID, 'then');
    assert.ok(cutEverywhere({ before: oldDisk, make, from: OLD, to: NEW }) > 500);
  });

  it('R-5: holds either the complete restored cluster or nothing', () => {
    const make = (disk: SimulatedDisk): void => begin(disk, NEW, NEW_DATA_ID, undefined);
    assert.ok(cutEverywhere({ before: emptyDisk, make, from: undefined, to: NEW }) > 300);
  });

  it('R-1: keeps data that is set aside complete, either in quarantine/ or in its original place', () => {
    const make = (disk: SimulatedDisk): void => {
      moveDataAside(disk, FOLDER, 'then');
    };
    assert.ok(cutEverywhere({ before: oldDisk, make, from: OLD, to: undefined }) > 100);
  });
});
