/** Tests what the preview of a removal says about the voters. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { removalOutlook } from '../../../../src/servers/console/view/removal-outlook.ts';
import type { FakeMember } from '../../../fake-node-handle.ts';
import { fakePicture } from './cluster-states.ts';

const DEAD = { name: 'n3', status: 'failed' } as const;
const SPARE = { name: 'n4', raft: 'Nonvoter', tags: { 'fn.role': 'voter' } } as const;
const CASES: readonly (readonly [what: string, removed: string, others: readonly FakeMember[], expected: RegExp])[] = [
  ['one of three voters', 'n3', [DEAD], /^warning: .* n2 also loses its vote, although .* 1 voter, and tolerate no/],
  ['one of five', 'n3', [DEAD, { name: 'n4' }, { name: 'n5' }], /^warning: .* another node .* 3 voters, .* 1 failure/],
  [
    'a voter at the minimum',
    'n3',
    [DEAD, { ...SPARE, tags: { 'fn.role': 'non-voter', 'fn.min': '3' } }],
    /^warning: The cluster will have 2/,
  ],
  ['a voter that a spare replaces', 'n3', [DEAD, SPARE], /^notice: A spare node takes over/],
  ['a voter that the quorum needs', 'n2', [DEAD], /^impossible: .* no quorum. First start or remove n3/],
  ['the leader', 'n1', [DEAD], /^impossible: n1 is the leader/],
  ['a non-voter', 'n4', [DEAD, SPARE], /^notice: The voters do not change/],
];

for (const [what, removed, others, expected] of CASES)
  it(`predicts the removal of ${what}`, () => {
    const members = [{ name: 'n1' }, { name: 'n2' }, ...others];
    const { severity, text } = removalOutlook(fakePicture({ id: 'n1', leader: 'n1', members }), removed);
    assert.match(`${severity}: ${text}`, expected);
  });
