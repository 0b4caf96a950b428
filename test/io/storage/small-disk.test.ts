/**
 * Tests a device that is small enough for the log alone to fill it. The log is compacted while a snapshot still fits,
 * so it can continue once other programs have freed their space. See raft.md 11.6 and R-7.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SeededRandom } from '../../../src/base/random.ts';
import type { DiskSpace } from '../../../src/model/cluster/disk-space.ts';
import { budget } from '../../budget.ts';
import { DrivenLog, entries, hardState, MEMBER, newDisk, snapshotMeta } from './log-model.ts';
import type { SimulatedDisk } from './simulated-disk.ts';

const KIB = 1024;
const RUNS: number = budget({ quick: 2, full: 5, long: 200 });
const SEGMENT = { segmentBytes: 64 * KIB, firstSegmentBytes: 64 * KIB };
const ENTRY_BYTES = 2000;
/** The number of entries between two snapshots when there is enough space. Half of them stay in the log. */
const SNAPSHOT_ENTRIES = 50;
/**
 * The state is larger than a segment, so the space that remains when no further segment fits is too small for a
 * snapshot.
 */
const STATE_BYTES_MAX: number = 200 * KIB;
/**
 * The device holds two snapshots and six of the smaller segments. recovery.md specifies 8 MiB, of which other files use
 * 2 MiB.
 */
const DEVICE_BYTES: number = 2 * STATE_BYTES_MAX + 6 * SEGMENT.segmentBytes;

/** A log, together with the snapshots that a node takes when it is notified of low space. */
class SmallNode {
  log: DrivenLog;
  #last = 0;
  #heard = 0;

  constructor() {
    const disk = newDisk();
    disk.capacityBytes = DEVICE_BYTES;
    this.log = new DrivenLog(disk, SEGMENT);
    this.log.submit([{ kind: 'persist', batch: { hardState: hardState(1, MEMBER) } }]);
  }

  get disk(): SimulatedDisk {
    return this.log.disk;
  }

  get room(): DiskSpace {
    return this.log.actor.diskSpace;
  }

  /** Appends entries, but stops when the log reports `full`, as a node does. */
  write(count: number): void {
    for (let i = 0; i < count && this.room !== 'full'; i++) {
      this.#last += 1;
      this.log.submit([{ kind: 'persist', batch: { entries: entries(this.#last, 1, 1, ENTRY_BYTES) } }]);
      if (this.#last % SNAPSHOT_ENTRIES === 0) this.#save(SNAPSHOT_ENTRIES / 2);
      this.#goOn();
    }
  }

  /** Simulates the check for free space that runs every second. */
  look(): void {
    this.log.actor.checkFreeSpace();
    this.#goOn();
  }

  killAndStart(): void {
    const disk = this.disk.afterKill();
    disk.capacityBytes = this.disk.capacityBytes;
    this.log = new DrivenLog(disk, SEGMENT);
    this.#heard = 0;
    assert.equal(this.log.recovered.entries.at(-1)?.index, this.#last);
  }

  #goOn(): void {
    this.log.submit([{ kind: 'quiet' }]);
    while (this.#heard < this.log.replies.length) {
      const reply = this.log.replies[this.#heard++];
      if (reply?.kind !== 'diskSpace' || reply.diskSpace === 'enough') continue;
      this.#save(0);
      this.log.submit([{ kind: 'quiet' }]);
    }
    assert.equal(this.log.failure, undefined);
  }

  #save(trailing: number): void {
    const bytes = new Uint8Array(Math.min(this.#last * ENTRY_BYTES, STATE_BYTES_MAX));
    this.log.submit([{ kind: 'save', meta: snapshotMeta(this.#last, 1), bytes, keepFrom: this.#last - trailing }]);
  }
}

describe('R-7: the log on a small device', () => {
  it('is compacted by a snapshot before it uses up the space that the snapshot needs', () => {
    const node = new SmallNode();
    for (let i = 0; i < 100; i++) {
      node.write(10);
      assert.equal(node.room, 'enough', `after ${i * 10} entries`);
    }
    assert.ok(!node.log.replies.some(({ kind }) => kind === 'refused'));
  });

  it('recovers automatically and can be opened after a kill, whenever another program fills the device and frees it again', () => {
    const random = new SeededRandom(1);
    for (let run = 0; run < RUNS; run++) {
      const node = new SmallNode();
      const steps: string[] = [];
      for (let step = 0; step < 40; step++) {
        const count = Math.floor(random.next() * 60);
        const isFilled = random.next() < 0.5;
        const isKilled = random.next() < 0.5;
        steps.push(`${count}${isFilled ? ' filled' : ''}${isKilled ? ' killed' : ''}`);
        const about = `run ${run}: ${steps.join(', ')}`;
        node.write(count);
        if (isFilled) {
          node.disk.capacityBytes = node.disk.usedBytes + Math.floor(random.next() * 2) * 100 * KIB;
          node.write(100);
          node.look();
          node.disk.capacityBytes = DEVICE_BYTES;
        }
        for (let kills = isKilled ? 1 + (step % 3) : 0; kills > 0; kills--)
          assert.doesNotThrow(() => node.killAndStart(), about);
        for (let second = 0; second < 3; second++) node.look();
        assert.equal(node.room, 'enough', about);
      }
    }
  });
});
