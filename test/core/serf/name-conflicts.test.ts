/** Tests which of two nodes with the same name keeps it. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { serfConfig } from '../../../src/core/serf/config.ts';
import type { SerfEvent } from '../../../src/core/serf/messages.ts';
import { NameConflicts } from '../../../src/core/serf/name-conflicts.ts';

const OURS = Uint8Array.of(1);
const FOREIGN = Uint8Array.of(2);
const OUR_ADDRESS = { host: '10.0.0.1', port: 7946 };
const THEIRS = { host: '10.0.0.2', port: 7946 };

function conflicts(): { readonly conflicts: NameConflicts; readonly told: SerfEvent[]; opened: number } {
  const told: SerfEvent[] = [];
  const host = {
    config: serfConfig({ swim: { name: 'n1', advertise: OUR_ADDRESS } }),
    address: () => OUR_ADDRESS,
    isForeign: (meta: Uint8Array) => meta === FOREIGN,
    notify: (event: SerfEvent) => void told.push(event),
    openQuery: () => {
      result.opened += 1;
      return undefined;
    },
  };
  const result = { conflicts: new NameConflicts(host as never), told, opened: 0 };
  return result;
}

function claimed(meta: Uint8Array): Parameters<NameConflicts['onEvent']>[0] {
  const held = { name: 'n1', address: OUR_ADDRESS };
  return { kind: 'nameConflict', held, theirs: THEIRS, meta } as unknown as Parameters<NameConflicts['onEvent']>[0];
}

describe('two processes with the same name', () => {
  it('ignore each other if they belong to different clusters', () => {
    const rig = conflicts();
    rig.conflicts.onEvent(claimed(FOREIGN), 1_000);
    rig.conflicts.onEvent({ kind: 'nameTaken', theirs: THEIRS }, 1_100);
    assert.deepEqual([rig.told, rig.opened], [[], 0]);
  });

  it('are put to a vote if one is a plain Serf agent, even at an address that a foreign node used before', () => {
    const rig = conflicts();
    rig.conflicts.onEvent(claimed(FOREIGN), 1_000);
    rig.conflicts.onEvent(claimed(OURS), 2_000);
    rig.conflicts.onEvent({ kind: 'nameTaken', theirs: THEIRS }, 2_100);
    assert.deepEqual(
      rig.told.map(({ kind }) => kind),
      ['nameConflict'],
    );
    assert.equal(rig.opened, 1);
  });

  it('do not conflict if the other process does not respond', () => {
    const rig = conflicts();
    rig.conflicts.onEvent(claimed(OURS), 2_000);
    rig.conflicts.onEvent({ kind: 'nameFree', theirs: THEIRS }, 3_000);
    assert.deepEqual([rig.told, rig.opened], [[], 0]);
  });
});
