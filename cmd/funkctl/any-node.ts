/** Makes commands give the same result through every kind of node, or say why they cannot. */
import { CallRefusedError, type ManagementClient, type NodeStatus } from '../../src/client.ts';
import { connectToFirst, runAndClose, withNode } from './connection.ts';
import { EXIT_REFUSED, ExitError } from './exit-codes.ts';
import type { GlobalOptions } from './options.ts';
import { printable, printNotice } from './output.ts';

const VOTERS_TRIED_MAX = 5;

type Work<T> = (client: ManagementClient) => Promise<T>;

/**
 * Like `withNode`, but connects to a voter if the user has a certificate, because only voters are trusted to forward
 * one. It is for commands whose effect does not depend on the node that receives them.
 */
export function withVoter<T>(options: GlobalOptions, work: Work<T>): Promise<T> {
  return withNodeOfKind(['voter'], options, work);
}

/** Like {@link withVoter}, for commands that any node with a copy of the store can serve. */
export function withReplica<T>(options: GlobalOptions, work: Work<T>): Promise<T> {
  return withNodeOfKind(['voter', 'non-voter'], options, work);
}

function withNodeOfKind<T>(kinds: readonly string[], options: GlobalOptions, work: Work<T>): Promise<T> {
  return withNode(options, async (client) => {
    const hasCertificate = client.credentials?.certificate !== undefined;
    const voter = hasCertificate ? await connectToFirst(await findVoters(client, kinds), options) : undefined;
    return await (voter === undefined ? work(client) : runAndClose(voter, work));
  });
}

/** Returns the addresses to use instead of the connected node. There are none if it is of one of the given kinds. */
async function findVoters(client: ManagementClient, kinds: readonly string[]): Promise<string[]> {
  try {
    if (kinds.includes((await client.status()).status.kind)) return [];
    const { members, leaderId } = await client.members({ status: 'alive' });
    const voters = members.filter(({ kind, managementAddress }) => kind === 'voter' && managementAddress !== '');
    const leader = voters.filter(({ name }) => name === leaderId);
    return (leader.length > 0 ? leader : voters).slice(0, VOTERS_TRIED_MAX).map((voter) => voter.managementAddress);
  } catch (error) {
    // The user may have access to keys, but not to the member list.
    if (error instanceof CallRefusedError) return [];
    throw error;
  }
}

export function warnIfStale({ nodeId, leaderId }: Pick<NodeStatus, 'nodeId' | 'leaderId'>): void {
  if (leaderId === '')
    printNotice(
      `Warning: node ${printable(nodeId)} is not in contact with a leader, so this information may be stale.`,
    );
}

/** Wraps a read of the node's own copy of the cluster's state, and warns if that copy may be stale. */
export function warningIfStale<T>(read: Work<T>): Work<T> {
  return async (client) => {
    const [result, { status }] = await Promise.all([read(client), client.status()]);
    warnIfStale(status);
    return result;
  };
}

/** Returns true if the cluster's fields in a status are only defaults. */
export function lacksClusterState({ createdMs, leaderId }: NodeStatus): boolean {
  return createdMs === 0 && leaderId === '';
}

/** Throws if the node is a non-member that has not reached a voter, which it reports as its first problem. */
export function requireContact(status: NodeStatus): void {
  if (status.kind !== 'non-member' || !lacksClusterState(status) || status.waiting !== null) return;
  const [problem = `node ${status.nodeId} is a non-member without the cluster's state: use a voter`] = status.problems;
  throw new ExitError(EXIT_REFUSED, printable(problem));
}

/** Reads the node's status for its replicated fields. Throws if the node does not have them. */
export async function readClusterStatus(client: ManagementClient): Promise<NodeStatus> {
  const { status } = await client.status();
  requireContact(status);
  if (lacksClusterState(status))
    throw new ExitError(
      EXIT_REFUSED,
      `node ${printable(status.nodeId)} has had no leader since it started, so it lacks the cluster's state; run "funkctl status" to see why`,
    );
  warnIfStale(status);
  return status;
}
