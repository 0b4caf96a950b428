/** Lets commands take a host name in place of a node ID, and adds host names to their output. */
import type { ClusterMember, ManagementClient } from '../../src/client.ts';
import { describeNode, parseHostName } from '../../src/model/node/node-location.ts';
import { TAG_EP_SERF, TAG_HOST } from '../../src/model/gossip/tags.ts';
import { formatList } from '../../src/model/text/lists.ts';
import { NodeNames } from '../../src/model/text/node-names.ts';
import { EXIT_REFUSED, ExitError } from './exit-codes.ts';

const CANDIDATES_MAX = 8;

/** Returns no members if they cannot be listed, so that a command then works with IDs alone. */
export async function readMembers(client: ManagementClient): Promise<readonly ClusterMember[]> {
  return (await client.members().catch(() => undefined))?.members ?? [];
}

export async function readNames(client: ManagementClient): Promise<NodeNames> {
  return NodeNames.fromTags(await readMembers(client));
}

/** With `running`, a host name does not mean the stopped nodes of a machine that also has a running one. */
export type Among = 'all' | 'running';

/**
 * Returns a function that turns an argument into a node ID. It returns an unknown name unchanged, because the node
 * reports that, and throws if the name is ambiguous.
 */
export function nodeResolver(members: readonly ClusterMember[], among: Among = 'all'): (argument: string) => string {
  const names = NodeNames.fromTags(members);
  return (argument) => {
    const ids = names.candidates(argument);
    const all = members.filter(({ name }) => ids.includes(name));
    const running =
      among === 'running' ? all.filter(({ serfState, isRemoved }) => serfState === 'alive' || isRemoved) : [];
    const candidates = running.length > 0 ? running : all;
    if (candidates.length <= 1) return candidates[0]?.name ?? argument;
    const described = candidates.map(({ name, serfState, address }) =>
      serfState === '' ? `${name} (unknown)` : `${name} (${serfState}, at ${address})`,
    );
    throw new ExitError(
      EXIT_REFUSED,
      `${candidates.length} nodes have the host name ${argument}, so specify an ID: ${formatList(described, CANDIDATES_MAX)}`,
    );
  };
}

export async function resolveNode(client: ManagementClient, argument: string, among?: Among): Promise<string> {
  return nodeResolver(await readMembers(client), among)(argument);
}

/**
 * Adds a column of host names to a table, if any of its IDs is generated. The column comes last, because scripts
 * select the others by position. `ids` has the node for each row below the heading.
 */
export function withHostColumn<Cell>(
  rows: readonly (readonly Cell[])[],
  heading: string,
  ids: readonly string[],
  names: NodeNames,
): readonly (readonly (Cell | string)[])[] {
  const hosts = ids.map((id) => names.hostOf(id));
  if (hosts.every((host) => host === undefined)) return rows;
  return rows.map((row, at) => [...row, at === 0 ? heading : (hosts[at - 1] ?? '-')]);
}

/** Returns the `Host` line for a list of pairs, if the ID needs one. */
export function hostPairs(id: string, names: NodeNames): [string, string][] {
  const host = names.hostOf(id);
  return host === undefined ? [] : [['Host', host]];
}

/** Adds the machine to the IDs of nodes that an operator has to act on. */
export function describeNodes(nodes: readonly string[], members: readonly ClusterMember[]): string[] {
  return nodes.map((node) => {
    const tags = members.find(({ name }) => name === node)?.tags;
    return describeNode(node, tags?.[TAG_EP_SERF], parseHostName(tags?.[TAG_HOST]));
  });
}
