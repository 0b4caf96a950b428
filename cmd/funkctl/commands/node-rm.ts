/**
 * `funkctl node rm`: removes a node from the cluster. This works even if the node is dead, is unknown to gossip, or is
 * the one handling the request.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { CallRefusedError, type ClusterMember, type ManagementClient } from '../../../src/client.ts';
import {
  type AnnouncedCertificate,
  announcedCertificate,
  mayShareCertificate,
} from '../../../src/model/node-certificate.ts';
import { sharedCertificateText } from '../../../src/model/removal.ts';
import { withNode } from '../connection.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice } from '../output.ts';

const RETRY_TIMEOUT_MS = 5_000;
const RETRY_INTERVAL_MS = 200;
const TRANSIENT_REASONS: readonly string[] = ['FUNK_NO_LEADER', 'FUNK_NOT_LEADER', 'FUNK_LEADER_UNREACHABLE'];

export async function removeNode(node: string, options: GlobalOptions): Promise<void> {
  const { leaderId, sharers } = await withNode(options, async (client) => ({
    sharers: await nodesWithSameCertificate(client, node),
    leaderId: await remove(client, node),
  }));
  if (sharers.length > 0) printNotice(`Warning: ${sharedCertificateText(node, sharers)}`);
  if (options.json) return printJson({ nodeId: node, leaderId, removed: true });
  printLine(`Node ${printable(node)} removed from cluster`);
}

async function nodesWithSameCertificate(client: ManagementClient, node: string): Promise<string[]> {
  const certificateOf = ({ tags }: ClusterMember): AnnouncedCertificate =>
    announcedCertificate(new Map(Object.entries(tags)));
  const { members } = await client.members();
  const own = members.filter(({ name }) => name === node).map(certificateOf)[0];
  if (own === undefined) return [];
  const others = members.filter(({ name, serfState }) => name !== node && serfState === 'alive');
  return others.filter((member) => mayShareCertificate(own, certificateOf(member))).map(({ name }) => name);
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
    return await removeViaNextLeader(client, node);
  }
}

/** Retries the removal until the nodes have learned who the new leader is. */
async function removeViaNextLeader(client: ManagementClient, node: string): Promise<string> {
  for (const until = Date.now() + RETRY_TIMEOUT_MS; ; await sleep(RETRY_INTERVAL_MS)) {
    try {
      return await client.removeNode(node);
    } catch (error) {
      const isTransient = error instanceof CallRefusedError && TRANSIENT_REASONS.includes(error.reason);
      if (!isTransient || Date.now() > until) throw error;
    }
  }
}
