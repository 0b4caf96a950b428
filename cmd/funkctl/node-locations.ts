/** Adds the machine to the IDs of nodes that an operator has to act on. */
import type { ManagementClient } from '../../src/client.ts';
import { describeNode, parseHostName } from '../../src/model/node-location.ts';
import { TAG_EP_SERF, TAG_HOST } from '../../src/model/tags.ts';

/** Returns the IDs unchanged if the members cannot be listed. */
export async function describeNodes(client: ManagementClient, nodes: readonly string[]): Promise<string[]> {
  const listed = nodes.length === 0 ? undefined : await client.members().catch(() => undefined);
  return nodes.map((node) => {
    const tags = listed?.members.find(({ name }) => name === node)?.tags;
    return describeNode(node, tags?.[TAG_EP_SERF], parseHostName(tags?.[TAG_HOST]));
  });
}
