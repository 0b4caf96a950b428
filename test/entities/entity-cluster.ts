/** A test cluster whose nodes host entities, with a hook for faults in their writes. */
import type { TestContext } from 'node:test';
import type { Entities, EntitiesOptions, EntityClass } from '../../src/entities.ts';
import { EntityRuntime } from '../../src/entities/runtime.ts';
import type { Change, EntityStore } from '../../src/entities/store/store.ts';
import type { FunkNode } from '../../src/index.ts';
import type { Timers } from '../../src/model/ports/timers.ts';
import { type NodeSetup, startCluster, type TestCluster, type TestNodeOptions } from '../../src/testing.ts';

type Write = () => ReturnType<EntityStore['write']>;

export interface EntityCluster {
  readonly cluster: TestCluster;
  /** What was passed to `onError`. */
  readonly errors: string[];
  on(node: FunkNode | undefined): Entities;
  /** Returns a node that does not own the key. */
  awayFrom(key: string): FunkNode;
  /** Sets how far the wall clock of a node's entities is ahead. */
  skew(node: FunkNode, ms: number): void;
  /** Waits on the cluster's clock. */
  sleep(ms: number): Promise<void>;
  /** Lets `fault` perform the next write that contains state. */
  interceptSave(fault: (write: Write, changes: readonly Change[]) => ReturnType<Write>): void;
}

interface Options extends EntitiesOptions {
  readonly size?: number;
  readonly nodeOptions?: TestNodeOptions;
  readonly hooks?: NodeSetup;
}

export async function startEntities(
  test: TestContext,
  classes: Readonly<Record<string, EntityClass>>,
  options: Options = {},
): Promise<EntityCluster> {
  const { size = 3, nodeOptions, hooks, ...entitiesOptions } = options;
  const apps = new Map<FunkNode | undefined, Entities>();
  const errors: string[] = [];
  const faults: Parameters<EntityCluster['interceptSave']>[0][] = [];
  const wrap = (store: EntityStore): EntityStore => ({
    read: (entity) => store.read(entity),
    due: (before, after, limit) => store.due(before, after, limit),
    close: () => store.close(),
    write: (changes) => {
      const fault = changes.some(({ to }) => to?.state) ? faults.shift() : undefined;
      return fault === undefined ? store.write(changes) : fault(() => store.write(changes), changes);
    },
  });
  const onError = (error: unknown, operation: string): void => void errors.push(`${operation}: ${error}`);
  const skews = new Map<string, number>();
  let timers: Timers;
  const setup: NodeSetup = (node) => {
    const runtime = new EntityRuntime(node, classes, { onError, ...entitiesOptions }, wrap);
    const { wall } = runtime;
    Object.assign(runtime, { wall: () => wall() + (skews.get(node.id) ?? 0) });
    timers ??= runtime.timers;
    apps.set(node, runtime.app);
    return hooks?.(node);
  };
  const cluster = await startCluster({ size, nodeOptions: { shards: 63, ...nodeOptions }, setup });
  test.after(() => cluster.stop());
  return {
    cluster,
    errors,
    on: (node) => apps.get(node) as Entities,
    awayFrom: (key) => cluster.nodes.find((node) => node !== cluster.ownerOf(key)) as FunkNode,
    skew: (node, ms) => void skews.set(node.id, ms),
    sleep: (ms) => new Promise((resolve) => timers.after(ms, resolve)),
    interceptSave: (fault) => void faults.push(fault),
  };
}
