/** Checks the formats of the published figures, and that the pages' ratios agree with the figures beside them. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { figure, fillBlocks, ratio, time } from '../../bench/figures/markdown.ts';
import { readTracked } from './source-tree.ts';

it('rounds figures, and divides them as they are shown', () => {
  assert.deepEqual(
    [0.4549, 12.6, 99.7, 14_923].map((value) => figure(value)),
    ['0.45', '13', '100', '14,900'],
  );
  assert.deepEqual([3.44, 999.7, 2_654, 103_400].map(time), ['3.4 ms', '1 s', '2.65 s', '103 s']);
  assert.equal(ratio(10.4, 20.6), '0.48');
});

it('replaces only the blocks of a page, and rejects an unknown one', () => {
  const page = (text: string): string => `before\n<!-- figures: one -->\n${text}<!-- end -->\nafter`;
  assert.equal(fillBlocks(page('old\n'), new Map([['one', '$1 new']])), page('\n$1 new\n\n'));
  assert.throws(() => fillBlocks(page(''), new Map()), /unknown figures "one"/);
});

it('publishes ratios that agree with the rates beside them', () => {
  const rows = [...readTracked('bench/README.md').text.matchAll(/ ([\d,.]+)\/s\b.* ([\d,.]+)\/s\b.*\| ([\d.]+) \|$/gm)];
  assert.ok(rows.length > 0);
  for (const [row, ...cells] of rows) {
    const [ours = 0, theirs = 0, shown = 0] = cells.map((cell) => Number(cell.replaceAll(',', '')));
    assert.ok(Math.abs(ours / theirs / shown - 1) < 0.05, row);
  }
});
