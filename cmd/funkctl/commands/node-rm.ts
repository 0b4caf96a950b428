/**
 * `funkctl node rm`: removes a node from the cluster, even if it is dead, unknown to gossip, or the node that receives
 * the request.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CallRefusedError, type ManagementClient } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine } from '../output.ts';

const PATIENCE_MS = 5_000;
const ASK_EVERY_MS = 200;
const PASSING: readonly string[] = ['FUNK_NO_LEADER', 'FUNK_NOT_LEADER', 'FUNK_LEADER_UNREACHABLE'];

export async function removeNode(node: string, options: GlobalOptions): Promise<void> {
  const leaderId = await withNode(options, (client) => remove(client, node));
  if (options.json) return printJson({ nodeId: node, leaderId, removed: true });
  printLine(`Node ${printable(node)} removed from cluster`);
}

async function remove(client: ManagementClient, node: string): Promise<string> {
  try {
    return await client.removeNode(node);
  } catch (error) {
    const { status } = await client.status().catch(() => {
      throw error;
    });
    // The node was removed, but its peers closed their connections before it received the response.
    if (status.nodeId === node && status.isRemoved) return status.leaderId;
    const isRefused = error instanceof CallRefusedError && error.reason === 'FUNK_REFUSED';
    if (!isRefused || status.leaderId !== node) throw error;
    // A leader cannot remove itself.
    await client.stepDown();
    return await byTheNext(client, node);
  }
}

/** Retries the removal until the nodes have learned who the new leader is. */
async function byTheNext(client: ManagementClient, node: string): Promise<string> {
  for (const until = Date.now() + PATIENCE_MS; ; await sleep(ASK_EVERY_MS)) {
    try {
      return await client.removeNode(node);
    } catch (error) {
      const isPassing = error instanceof CallRefusedError && PASSING.includes(error.reason);
      if (!isPassing || Date.now() > until) throw error;
    }
  }
}
