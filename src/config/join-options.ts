/** Formats the options that are printed for joining another node to a secured cluster. */
import { isLoopback, parseEndpoint } from '../model/endpoint.ts';
import { GOSSIP_PORT } from './option-values.ts';
import { shellWord } from '../model/text/printed-text.ts';
import { DEFAULT_CLUSTER_NAME } from './options/cluster.ts';

export interface JoinOptions {
  /** The `funknode` options, ready to paste. */
  readonly text: string;
  /** Advice for the case that other machines cannot reach the node to be joined. */
  readonly onlyHere: string | undefined;
}

/** `gossip` is the `host:port` of the node to be joined, or undefined if it is unknown. */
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
