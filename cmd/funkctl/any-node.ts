/** Makes commands give the same result through every kind of node, or say why they cannot. */
import {
  type ClusterMember,
  connectManagement,
  type ManagementClient,
  type MemberList,
  type NodeStatus,
} from '../../src/client.ts';
import { runAndClose, withNode } from './connection.ts';
import { despiteElections, type Retries } from './elections.ts';
import { resolveNode } from './host-names.ts';
import { EXIT_REFUSED, ExitError } from './exit-codes.ts';
import type { GlobalOptions } from './options.ts';
import { printable, printNotice } from './output.ts';

const VOTERS_TRIED_MAX = 3;
const CONNECT_TIMEOUT_MS = 2_000;

type Work<T> = (client: ManagementClient) => Promise<T>;
/** Returns the nodes to try instead of the connected one, whose status is given. */
type ChooseNodes = (client: ManagementClient, status: NodeStatus) => Promise<readonly ClusterMember[]>;

/**
 * Like `withNode`, but connects to a voter if the user has a certificate, because only voters are trusted to forward
 * one. It is for commands whose effect does not depend on the node that receives them. During an election, `work`
 * runs again, so all of its requests but the last must be safe to repeat.
 */
export function withVoter<T>(options: GlobalOptions & Pick<Retries, 'isIdempotent'>, work: Work<T>): Promise<T> {
  return withNodeOfKind(['voter'], options, (client) => despiteElections(client, options, () => work(client)));
}

/** Like {@link withVoter}, for commands that any node with a copy of the store can serve. */
export function withReplica<T>(options: GlobalOptions, work: Work<T>): Promise<T> {
  return withNodeOfKind(['voter', 'non-voter'], options, work);
}

/**
 * Connects for a command that acts on a running node, or on the called node if `argument` is undefined. `work` gets
 * that node's ID. A non-member is called directly, so that the command also works without a voter.
 */
export async function withTarget<T>(
  argument: string | undefined,
  options: GlobalOptions,
  work: (client: ManagementClient, node: string | undefined) => Promise<T>,
): Promise<T> {
  if (argument === undefined) return await withNode(options, (client) => work(client, undefined));
  const onTarget: Work<T> = async (client) => await work(client, await resolveNode(client, argument, 'running'));
  // A non-member does not publish its host name, so only its ID can select it.
  return await withChosenNode(options, onTarget, async (client, { kind, nodeId }) => {
    if (nodeId === argument) return [];
    const list = await client.members({ status: 'alive' });
    const target = list.members.filter((member) => member.name === argument && member.kind === 'non-member');
    return target.length > 0 || kind === 'voter' ? target : votersIn(list);
  });
}

function withNodeOfKind<T>(kinds: readonly string[], options: GlobalOptions, work: Work<T>): Promise<T> {
  return withChosenNode(options, work, async (client, { kind }) =>
    kinds.includes(kind) ? [] : votersIn(await client.members({ status: 'alive' })),
  );
}

function votersIn({ members, leaderId }: MemberList): readonly ClusterMember[] {
  const voters = members.filter(({ kind }) => kind === 'voter');
  const leader = voters.filter(({ name }) => name === leaderId);
  return leader.length > 0 ? leader : voters.slice(0, VOTERS_TRIED_MAX);
}

function withChosenNode<T>(options: GlobalOptions, work: Work<T>, choose: ChooseNodes): Promise<T> {
  return withNode(options, async (client) => {
    // The user may lack access to the member list, or a route to the other node. The first node then decides.
    const other = await connectToChosen(client, options, choose).catch(() => undefined);
    return await (other === undefined ? work(client) : runAndClose(other, work));
  });
}

async function connectToChosen(
  client: ManagementClient,
  { timeoutMs }: GlobalOptions,
  choose: ChooseNodes,
): Promise<ManagementClient | undefined> {
  const { credentials } = client;
  if (credentials?.certificate === undefined) return undefined;
  const { status } = await client.status();
  for (const { name, managementAddress } of await choose(client, status)) {
    const connectOptions = { credentials, timeoutMs, connectTimeoutMs: CONNECT_TIMEOUT_MS };
    const other = await connectManagement(managementAddress, connectOptions).catch(() => undefined);
    // From this machine, the published address may lead to a different node, or even a different cluster.
    const theirs = (await other?.status().catch(() => undefined))?.status;
    if (theirs?.nodeId === name && theirs.clusterId === status.clusterId) return other;
    other?.close();
  }
  return undefined;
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
