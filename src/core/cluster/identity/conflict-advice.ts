/**
 * Formats the advice that an operator sees when another cluster has the same name, including how to move all nodes to
 * the cluster that prevails.
 */
import { type Endpoint, formatEndpoint } from '../../../model/endpoint.ts';
import type { ClusterId } from '../../../model/ids.ts';
import type { Conflict } from './cluster-identity.ts';
import { shellWord } from '../../../model/text/printed-text.ts';

interface OwnCluster {
  readonly ours: ClusterId;
  /** This node's data directory, or undefined if it keeps its data in memory. */
  readonly dataDir: string | undefined;
}

export function conflictAdvice({ theirs, node, gossip, goesOn }: Conflict, { ours, dataDir }: OwnCluster): string {
  const joining =
    gossip === undefined ? '--join and the address of one of its nodes' : `--join ${shellWord(formatEndpoint(gossip))}`;
  if (goesOn === 'theirs') {
    const what =
      `cluster ${theirs} has the same name and takes precedence (node ` +
      `${node}${formatLocation(gossip)}), so this cluster, ${ours}, has stopped: ` +
      'it serves no shards and accepts no writes, but its data can still be read';
    const aside = dataDir === undefined ? '' : `, run \`funknode recover rejoin ${shellWord(dataDir)} --yes\``;
    return `${what}. To move this node to the other cluster, stop it${aside} and restart it with ${joining}`;
  }
  if (goesOn === 'ours')
    return (
      `node ${node}${formatLocation(gossip)} belongs to another cluster with the same name, ` +
      `${theirs}, which has yielded to this one and stopped serving. To move its nodes to this ` +
      'cluster, stop each one, run `funknode recover rejoin DATA_DIR --yes` on it, and restart ' +
      'it with --join and the address of a node of this cluster'
    );
  return (
    `node ${node}${formatLocation(gossip)} belongs to another cluster with the same name, ` +
    `${theirs}, and neither cluster has yielded: both may be serving the same shards. ` +
    'Stop the nodes of one cluster, run `funknode recover rejoin DATA_DIR --yes` on each ' +
    'and restart them, or give one cluster a different --cluster-name'
  );
}

export function strangerAdvice({ theirs, node, gossip }: Pick<Conflict, 'theirs' | 'node' | 'gossip'>): string {
  return (
    `node ${node}${formatLocation(gossip)} belongs to another cluster with the same name, ${theirs}. ` +
    'The two clusters ignore each other, and both keep serving. If they are meant to be separate, this is harmless: ' +
    'an address was probably reused. Otherwise, stop the nodes of one cluster, run ' +
    '`funknode recover rejoin DATA_DIR --yes` on each, and restart them'
  );
}

/** Returns the error message for writes and changes that are rejected because the cluster has yielded. */
export function yieldedMessage(clusterId: ClusterId): string {
  return (
    'this cluster has stopped and accepts no changes: ' +
    `it was superseded by cluster ${clusterId}, which has the same name`
  );
}

function formatLocation(gossip: Endpoint | undefined): string {
  return gossip === undefined ? '' : ` at ${formatEndpoint(gossip)}`;
}
