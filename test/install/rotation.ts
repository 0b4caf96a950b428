/**
 * The slow tests of other platforms, runtimes and tools take turns: a run of all tests includes one group, which the commit selects, so a run can be
 * repeated. `npm run test:long` includes all groups, and `FUNKNODE_ROTATION=wine,pm2` names the ones to run.
 */
import { execFileSync } from 'node:child_process';
import { budget } from '../budget.ts';
import { ROOT } from '../tools/source-tree.ts';

/** Each group takes at most about three minutes. */
const GROUPS = [['wine'], ['pm2', 'bun', 'deno'], ['jest', 'vitest', 'nestjs', 'webpack']] as const;

export type Environment = (typeof GROUPS)[number][number];

export function isInRotation(environment: Environment): boolean {
  const named = process.env['FUNKNODE_ROTATION'];
  if (named !== undefined) return named.split(',').includes(environment);
  if (budget({ full: false, long: true })) return true;
  const commit = execFileSync('git', ['rev-parse', 'HEAD'], { cwd: ROOT, encoding: 'utf8' });
  const group: readonly Environment[] = GROUPS[Number.parseInt(commit.slice(8, 16), 16) % GROUPS.length] ?? [];
  return group.includes(environment);
}
