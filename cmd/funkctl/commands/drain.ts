/**
 * `funkctl drain` moves all shards off a node, so that it can be stopped without interrupting service.
 * `funkctl undrain` reverses this.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ManagementClient } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice } from '../output.ts';

const POLL_INTERVAL_MS = 250;

/**
 * Drains a node (by default, the one that funkctl is connected to) and prints the number of remaining shards to stderr.
 */
export async function drainNode(node: string | undefined, options: GlobalOptions): Promise<void> {
  const drained = await withNode(options, async (client) => {
    const name = node ?? (await client.status()).status.nodeId;
    const finished = new AbortController();
    const progress = options.json ? Promise.resolve() : printProgress(client, name, finished.signal);
    try {
      return await client.drain({ node: name, timeoutMs: options.timeoutMs });
    } finally {
      finished.abort();
      await progress;
    }
  });
  if (options.json) return printJson({ nodeId: drained, drained: true });
  printLine(`Node ${printable(drained)} is drained`);
}

export async function undrainNode(node: string | undefined, options: GlobalOptions): Promise<void> {
  const undrained = await withNode(options, (client) =>
    client.undrain({ ...(node !== undefined && { node }), timeoutMs: options.timeoutMs }),
  );
  if (options.json) return printJson({ nodeId: undrained, drained: false });
  printLine(`Node ${printable(undrained)} can own shards again`);
}

/**
 * Prints a line whenever the node's shard count changes, until the drain finishes. The first line is delayed, so that a
 * rejected drain prints only the error.
 */
async function printProgress(client: ManagementClient, node: string, finished: AbortSignal): Promise<void> {
  let printed = 0;
  while (!finished.aborted) {
    await sleep(POLL_INTERVAL_MS, undefined, { signal: finished }).catch(() => undefined);
    if (finished.aborted) return;
    // If the shard map cannot be read, the drain request itself reports the cause.
    const map = await client.shardMap({ ownersOnly: true }).then(
      (answer) => answer.map,
      () => null,
    );
    const count = map?.owners.find((owner) => owner.nodeId === node)?.shardCount ?? 0;
    if (count !== printed && !finished.aborted) printNotice(`${printable(node)}: ${count} shards left`);
    printed = count;
  }
}
