/**
 * Measures every published figure, and writes the tables between the markers in the pages. It needs root, `serf`,
 * `redis-server` and `gcc`, and an otherwise idle machine.
 *
 * Results are kept in `dist/figures/` for each state of the product and the benchmarks, so an interrupted run continues where it
 * stopped. To repeat a measurement, delete its file. No page changes until all tables are complete.
 *
 * Usage: `npm run figures`
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../test/tools/source-tree.ts';
import { fillBlocks } from './figures/markdown.ts';
import { describeMachine, measurer } from './figures/runs.ts';
import { BLOCKS } from './figures/tables.ts';
import { parseOptions } from './lib/options.ts';

const PAGES: readonly string[] = ['README.md', 'bench/README.md', 'bench/gossip.md'];

parseOptions({});
const measure = measurer();
const blocks = new Map(Object.entries(BLOCKS).map(([name, block]) => [name, block(measure)]));
blocks.set('machine', describeMachine());
for (const page of PAGES) writeFileSync(join(ROOT, page), fillBlocks(readFileSync(join(ROOT, page), 'utf8'), blocks));
