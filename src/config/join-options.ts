/** What is printed for the next node of a secured cluster. */
import { isLoopback, parseEndpoint } from '../model/endpoint.ts';
import { GOSSIP_PORT } from './option-values.ts';
import { shellWord } from '../model/text/printed-text.ts';
import { DEFAULT_CLUSTER_NAME } from './options/cluster.ts';

export interface JoinOptions {
  /** The options of `funknode`, to paste. */
  readonly text: string;
  /** Other machines cannot reach the node that is joined: what to do about it. */
  readonly onlyHere: string | undefined;
}

/** `gossip`: address of the node that is joined, `host:port`; undefined if nobody knows it. */
export function joinOptions(gossip: string | undefined, token: string, clusterName: string): JoinOptions {
  const host = parseEndpoint(gossip ?? '', GOSSIP_PORT)?.host ?? '';
  const name = clusterName === DEFAULT_CLUSTER_NAME ? '' : ` --cluster-name ${shellWord(clusterName)}`;
  const text = `--join ${shellWord(gossip ?? 'HOST')} --token ${shellWord(token)}${name}`;
  if (!isLoopback(host)) return { text, onlyHere: undefined };
  return {
    text: `${text} --interface ${shellWord(host)}`,
    onlyHere: `Only nodes on this machine can join, because this node listens on ${host}. To allow others, restart it with --interface set to an address that they can reach.`,
  };
}
