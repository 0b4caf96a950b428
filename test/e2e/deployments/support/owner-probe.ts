/** Asks real nodes which shards they own, to detect two owners at the same time. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeProcess } from '../../support/node-process.ts';
import { WriterRegister } from '../../support/writer-register.ts';

const SHARDS: readonly number[] = [0, 12, 24, 36, 48];
const INTERVAL_MS = 100;

export class OwnerProbe {
  readonly register: WriterRegister = new WriterRegister();

  /** Polls the node until it exits. */
  async watch(node: NodeProcess): Promise<void> {
    while (node.isRunning) {
      // Calls fail while the node is starting or stopping.
      for (const shard of SHARDS) await this.#poll(node, shard).catch(() => undefined);
      await sleep(INTERVAL_MS);
    }
  }

  async #poll(node: NodeProcess, shard: number): Promise<void> {
    const client = await node.client();
    const lastAt = performance.now();
    const { owned, epoch } = await client.owns(shard);
    const name = `${node.id}/${node.child.pid}`;
    if (owned) this.register.write({ node: name, shard, epoch, firstAt: performance.now(), lastAt });
  }
}
