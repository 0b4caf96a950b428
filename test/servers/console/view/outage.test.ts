/** What the console treats as an outage, and the colors that it reserves for one. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { OwnerColors } from '../../../../src/servers/console/view/owner-colors.ts';
import { findOutage, findUnservingOwners, isLeaderless } from '../../../../src/servers/console/view/outage.ts';
import { fakeView } from '../../../fake-node-handle.ts';
import { pictureOf } from './cluster-states.ts';

const view = fakeView({ id: 'n1', leader: 'n2' });

describe('outage detection', () => {
  it('finds nothing in a healthy cluster', () => {
    assert.equal(findOutage(pictureOf(view)), undefined);
    assert.deepEqual(findUnservingOwners(pictureOf(view)), [false, false, false]);
  });

  it('marks all shards when there is no leader', () => {
    const picture = pictureOf({ ...view, leader: undefined });
    assert.equal(findOutage(picture)?.severity, 'fault');
    assert.deepEqual(findUnservingOwners(picture), [true, true, true]);
  });

  it('marks only the shards of a failed owner while there is a leader', () => {
    const members = view.members.map((one) => (one.name === 'n3' ? { ...one, status: 'failed' as const } : one));
    const picture = pictureOf({ ...view, members });
    assert.equal(findOutage(picture)?.severity, 'fault');
    assert.deepEqual(findUnservingOwners(picture), [false, false, true]);
  });

  it('raises no alarm on a non-member, which does not track the leader', () => {
    const picture = pictureOf({ ...view, role: 'NonMember', leader: undefined, shardMap: undefined });
    assert.deepEqual([findOutage(picture), isLeaderless(picture)], [undefined, false]);
  });
});

describe('owner colors', () => {
  it('are distinct, and never red or amber', () => {
    const colours = new OwnerColors();
    const styles = Array.from({ length: 200 }, (_, owner) => colours.of(`n${owner}`));
    assert.equal(new Set(styles).size, styles.length);
    for (const style of styles) {
      const hue = Number(style.split(' ')[2]);
      assert.ok(hue > 110 && hue < 330, style);
    }
  });
});
