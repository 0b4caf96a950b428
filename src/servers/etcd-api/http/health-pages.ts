/** Implements etcd's `/health`, `/livez` and `/readyz` pages, with the same checks, parameters and output. */
import type { NodeHandle } from '../../../api/node-handle.ts';
import type { StoreAccess } from '../../../api/store-access.ts';
import type { KvConsistency } from '../../../model/kv/kv.ts';
import { activeAlarms } from '../alarms.ts';
import { isLearner } from '../members.ts';
import { responseToEtcdError, FRESH_READ } from '../store-responses.ts';
import type { Page, PageHandler } from './gateway.ts';

interface HealthContext {
  readonly handle: NodeHandle;
  readonly store: StoreAccess;
}

/** Returns the problem, or undefined if the check passes. */
type Check = () => Promise<string | undefined> | string | undefined;

const TEXT = 'text/plain; charset=utf-8';

export function healthPages(context: HealthContext): [string, PageHandler][] {
  const { handle, store } = context;
  const serializable: Check = () => readProblem(store, 'stale');
  const isCorrupt = (): boolean => activeAlarms(handle).some(({ type }) => type === 'CORRUPT');
  return [
    ['/health', async (query) => healthPage(await healthProblem(context, query))],
    ...probePages('/livez', { serializable_read: serializable }),
    ...probePages('/readyz', {
      data_corruption: () => (isCorrupt() ? 'alarm activated: CORRUPT' : undefined),
      serializable_read: serializable,
      linearizable_read: () => readProblem(store, 'linearizable'),
      non_learner: () => (isLearner(handle.view()) ? 'not supported for learner' : undefined),
    }),
  ];
}

async function healthProblem({ handle, store }: HealthContext, query: URLSearchParams): Promise<string | undefined> {
  const alarm = activeAlarms(handle).find(({ type }) => !query.getAll('exclude').includes(type));
  if (alarm !== undefined) return `ALARM ${alarm.type}`;
  const isSerializable = query.get('serializable') === 'true';
  if (!isSerializable && handle.view().leader === undefined) return 'RAFT NO LEADER';
  const problem = await readProblem(store, isSerializable ? 'stale' : 'linearizable');
  return problem === undefined ? undefined : `RANGE ERROR:${problem}`;
}

/** A healthy response has no `reason` field, because probes compare the whole text. */
function healthPage(reason: string | undefined): Page {
  if (reason === undefined) return { status: 200, contentType: TEXT, body: JSON.stringify({ health: 'true' }) };
  return { status: 503, contentType: TEXT, body: `${JSON.stringify({ health: 'false', reason })}\n` };
}

/** Returns the page that runs all checks that are not excluded, and one page for each check. */
function probePages(root: string, checks: Readonly<Record<string, Check>>): [string, PageHandler][] {
  const all = Object.entries(checks);
  const included = (query: URLSearchParams): typeof all =>
    all.filter(([name]) => !query.getAll('exclude').includes(name));
  return [
    [root, (query) => runChecks(included(query), query)],
    ...all.map((check): [string, PageHandler] => [`${root}/${check[0]}`, (query) => runChecks([check], query)]),
  ];
}

async function runChecks(checks: readonly (readonly [string, Check])[], query: URLSearchParams): Promise<Page> {
  const problems = await Promise.all(checks.map(async ([, check]) => await check()));
  const report = checks
    .map(([name], at) => (problems[at] === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${problems[at]}\n`))
    .join('');
  if (problems.some((problem) => problem !== undefined)) return { status: 503, contentType: TEXT, body: `${report}\n` };
  return { status: 200, contentType: TEXT, body: `${query.has('verbose') ? report : ''}ok\n` };
}

function readProblem(store: StoreAccess, consistency: KvConsistency): Promise<string | undefined> {
  return new Promise((resolve) => {
    // No data is returned, and a liveness probe must pass while a restarted node waits for a leader.
    store.submit({ ...FRESH_READ, consistency, mayRegress: true }, (response) =>
      resolve(response.kind === 'done' ? undefined : responseToEtcdError(response).message),
    );
  });
}
