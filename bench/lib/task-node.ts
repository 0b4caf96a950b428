/**
 * An application process for `bench/tasks.ts`. Its arguments are `tasks` or `hooks`, the number of keys, and the node's
 * options as JSON. SIGUSR2 drains or undrains it, and SIGHUP causes an uncaught exception.
 */
import { once } from 'node:events';
import { FunkNode, type FunkNodeHooks } from '../../src/index.ts';
import { runTasks } from '../../src/tasks.ts';

/** The times are Unix milliseconds with a fraction, so that other processes can compare them. */
export interface TaskNodeState {
  running: number;
  /** When work last started, and when the latest series of stops began. */
  startedAt: number;
  stoppedAt: number;
  /** When the node last learned of new shards. */
  assignedAt: number;
  isLeader: boolean;
}

const [mode, count, options = ''] = process.argv.slice(2);
const keys = Array.from({ length: Number(count) }, (_, at) => `device-${at}`);
const state: TaskNodeState = { running: 0, startedAt: 0, stoppedAt: 0, assignedAt: 0, isLeader: false };
const flags = { isPrintDue: false, isDrained: false, isStopping: false };
const now = (): number => performance.timeOrigin + performance.now();

function update(change: Partial<TaskNodeState>): void {
  Object.assign(state, change);
  if (flags.isPrintDue) return;
  flags.isPrintDue = true;
  setImmediate(() => {
    flags.isPrintDue = false;
    console.log(JSON.stringify(state));
  });
}

async function work(signal: AbortSignal): Promise<void> {
  flags.isStopping = false;
  update({ running: state.running + 1, startedAt: now() });
  await once(signal, 'abort');
  update({ running: state.running - 1, ...(!flags.isStopping && { stoppedAt: now() }) });
  flags.isStopping = true;
}

/** The least that hand-written code needs. It has no restarts, fencing after a resize, or limit on a release. */
function handWrittenHooks(): FunkNodeHooks {
  type Call = { readonly shards: readonly { readonly shard: number }[] };
  const jobs = new Map<number, { readonly controller: AbortController; readonly done: Promise<void> }[]>();
  const keyCounts = new Map<number, number>();
  const start = ({ shards }: Call): void => {
    if (keyCounts.size === 0)
      for (const shard of keys.map((key) => node.shardOf(key))) keyCounts.set(shard, (keyCounts.get(shard) ?? 0) + 1);
    for (const { shard } of shards) {
      const controllers = Array.from({ length: keyCounts.get(shard) ?? 0 }, () => new AbortController());
      jobs.set(
        shard,
        controllers.map((controller) => ({ controller, done: work(controller.signal) })),
      );
    }
  };
  const stop = async ({ shards }: Call): Promise<void> => {
    const stopping = shards.flatMap(({ shard }) => jobs.get(shard) ?? []);
    for (const { shard } of shards) jobs.delete(shard);
    for (const { controller } of stopping) controller.abort('released');
    await Promise.all(stopping.map(({ done }) => done));
  };
  return {
    onAcquire: async (call) => start(call),
    onRelease: (_shards, _deadlineMs, call) => stop(call),
    onLost: (call) => void stop(call),
    onResume: start,
  };
}

const node: FunkNode = new FunkNode(JSON.parse(options), mode === 'hooks' ? handWrittenHooks() : {});
node.subscribe((event) => {
  if (event.kind === 'shardsStarted') update({ assignedAt: now() });
  else if (event.kind === 'leaderChanged') update({ isLeader: event.leader === node.id });
});
if (mode === 'tasks') runTasks(node, 'devices', keys, ({ signal }) => work(signal));
process.on('SIGUSR2', () => {
  flags.isDrained = !flags.isDrained;
  void (flags.isDrained ? node.handle.drain() : node.handle.undrain());
});
process.once('SIGHUP', () => {
  throw new Error('a crash');
});
process.once('SIGTERM', () => void node.stop());
await node.start();
