/** Gives benchmarks access to the store client that the recipes use. */
import { EtcdCalls } from '../../src/recipes/store/etcd-calls.ts';
import { EtcdStore } from '../../src/recipes/store/etcd-store.ts';
import { openStore, type StoreSource } from '../../src/recipes/store/source.ts';
import type { Store } from '../../src/recipes/store/store.ts';

/** Returns a function that reports how many requests and watches the recipes in this process have started. */
export function countStoreRequests(): () => number {
  let count = 0;
  for (const [prototype, name] of [
    [EtcdCalls.prototype, 'call'],
    [EtcdStore.prototype, 'watch'],
  ] as const) {
    const method = Reflect.get(prototype, name) as (...values: unknown[]) => unknown;
    Reflect.set(prototype, name, function counted(this: unknown, ...values: unknown[]) {
      count += 1;
      return method.apply(this, values);
    });
  }
  return () => count;
}

export function connectStore(source: StoreSource): Store {
  return openStore(source);
}
