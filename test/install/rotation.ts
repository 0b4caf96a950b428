/**
 * The slow tests for other platforms, runtimes, tools, databases and etcd clients run in rotation. A full test run
 * includes one group, which the commit selects so that the run can be reproduced. `npm run test:long` includes all
 * groups, and `FUNKNODE_ROTATION=wine,pm2` selects specific environments.
 */
import { execFileSync } from 'node:child_process';
import { budget } from '../budget.ts';
import { ROOT } from '../tools/source-tree.ts';

/** Each group takes no more than about three minutes. */
const GROUPS = [
  ['wine'],
  ['pm2', 'bun', 'deno'],
  ['jest', 'vitest', 'nestjs', 'webpack'],
  ['go', 'git'],
  ['patroni', 'arm64', 'postgres'],
] as const;

export type Environment = (typeof GROUPS)[number][number];

export function isInRotation(environment: Environment): boolean {
  const named = process.env['FUNKNODE_ROTATION'];
  if (named !== undefined) return named.split(',').includes(environment);
  if (budget({ full: false, long: true })) return true;
  const commit = execFileSync('git', ['rev-parse', 'HEAD'], { cwd: ROOT, encoding: 'utf8' });
  const group: readonly Environment[] = GROUPS[Number.parseInt(commit.slice(8, 16), 16) % GROUPS.length] ?? [];
  return group.includes(environment);
}

/** Returns a value for a test's `skip` option. */
export function skipOutsideRotation(environment: Environment): string | false {
  return !isInRotation(environment) && `${environment} is not in this run's rotation`;
}
