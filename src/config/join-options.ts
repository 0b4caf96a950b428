/** Formats the command-line options that another node needs in order to join a secured cluster. */
import { isLoopback, parseEndpoint } from '../model/endpoint.ts';
import { GOSSIP_PORT } from './option-values.ts';
import { shellWord } from '../model/text/printed-text.ts';
import { DEFAULT_CLUSTER_NAME } from './options/cluster.ts';

export interface JoinOptions {
  /** The `funknode` options, ready to paste. */
  readonly text: string;
  /** Advice to print if other machines cannot reach the existing node. */
  readonly onlyHere: string | undefined;
}

/**
 * Builds the options. `gossip` is the `host:port` of the existing node to join through, or undefined if it is unknown.
 */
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
