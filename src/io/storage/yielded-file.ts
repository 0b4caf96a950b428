/** The file that records that a directory's cluster has stopped in favor of another one with the same name. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Yielded } from '../../model/cluster/yielded-cluster.ts';
import { formatEndpoint, parseEndpoint } from '../../model/endpoint.ts';
import { isClusterId, isNodeId } from '../../model/ids.ts';

export const YIELDED_FILE = 'YIELDED';

/**
 * Returns the record that was saved if this node's cluster yielded to another one in a previous run. The record is
 * valid only if the data still belongs to the cluster that yielded.
 */
export async function readYielded(directory: string | undefined): Promise<Yielded | undefined> {
  if (directory === undefined) return undefined;
  return decodeYielded(await readFile(join(directory, YIELDED_FILE), 'utf8').catch(() => ''));
}

export function encodeYielded({ ours, to, node, gossip }: Yielded): string {
  return `${[ours, to, node, ...(gossip === undefined ? [] : [formatEndpoint(gossip)])].join(' ')}\n`;
}

function decodeYielded(text: string): Yielded | undefined {
  const [ours = '', to = '', node = '', gossip = ''] = text.trimEnd().split(' ');
  if (!isClusterId(ours) || !isClusterId(to) || !isNodeId(node)) return undefined;
  return { ours, to, node, gossip: parseEndpoint(gossip) };
}
