/**
 * Runs the contract test's application in a process of its own, with an embedded node or attached to one. It responds
 * to the message `work` by incrementing its counters, and stops gracefully on SIGTERM.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ConnectOptions } from '../../../src/client.ts';
import type { NodeOptions, ShardHooks } from '../../../src/index.ts';
import { Counters } from '../../node/contract/counters.ts';

export type CounterSettings = { readonly node: NodeOptions } | ({ readonly address: string } & ConnectOptions);
export type Increments = [shard: number, value: number, epoch: number][];

const settings = JSON.parse(process.env['SETTINGS'] as string) as CounterSettings;
let releases = 0;
const counters = new Counters({
  work: (hook) => sleep(hook === 'release' ? 300 + ((73 * releases++) % 200) : 20),
  onProblem: (problem) => {
    console.error(problem);
    process.exit(1);
  },
});
const hooks: ShardHooks = {
  ...counters.hooks,
  onLost: (loss) => {
    // Counters are lost with a lease that does not return, which an overloaded machine can cause.
    console.error(`${loss.shards.length} shards were lost: ${loss.reason}`);
    counters.hooks.onLost?.(loss);
  },
};
const owner = await start();

async function start(): Promise<AsyncDisposable & { owns(shard: number): unknown }> {
  if ('address' in settings) {
    const { address, ...options } = settings;
    return await (await import('funknode/client')).ownShards(address, hooks, options);
  }
  const node = new (await import('funknode')).FunkNode(settings.node, hooks);
  await node.start();
  return node;
}

process.on('message', () => {
  const served = [...counters.jobs.values()].filter(({ shard }) => owner.owns(shard));
  process.send?.(served.map((job) => [job.shard, counters.increment(job), job.epoch]) satisfies Increments);
});
process.once('SIGTERM', () => void owner[Symbol.asyncDispose]().then(() => process.disconnect?.()));
process.send?.([]);
