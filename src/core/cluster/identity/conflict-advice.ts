/**
 * Formats the advice that an operator sees when another cluster has the same name, including how to move all nodes to
 * the cluster that prevails.
 */
import { formatEndpoint } from '../../../model/endpoint.ts';
import type { ClusterId } from '../../../model/ids.ts';
import { describeNode, formatNodesToStart } from '../../../model/node/node-location.ts';
import type { NodeLocations } from '../peers/node-locations.ts';
import type { Conflict } from './cluster-identity.ts';
import { shellWord } from '../../../model/text/printed-text.ts';

interface OwnCluster {
  readonly ours: ClusterId;
  /** This node's data directory, or undefined if it keeps its data in memory. */
  readonly dataDir: string | undefined;
  readonly locations: Pick<NodeLocations, 'awaitedBy' | 'hostNameOf' | 'describe' | 'management'>;
}

function saveKeysCommand(endpoint = 'ADDRESS'): string {
  return `\`funkctl --endpoint ${shellWord(endpoint)} --json kv get '' --prefix --stale > keys.json\``;
}

export function conflictAdvice(conflict: Conflict, { ours, dataDir, locations }: OwnCluster): string {
  const { theirs, node, gossip, survivor, isMerging, leaderless } = conflict;
  const address = gossip && formatEndpoint(gossip);
  const who = `node ${describeNode(node, address, locations.hostNameOf(node, gossip))}`;
  if (survivor === 'theirs') {
    const what = `cluster ${theirs} has the same name and takes precedence (${who}), so this cluster, ${ours}, has stopped`;
    if (isMerging) return `${what}. It has no data, so this node will join the other cluster automatically`;
    const joining = `--join ${address === undefined ? 'and the address of one of its nodes' : shellWord(address)}`;
    const aside = dataDir === undefined ? '' : `, run \`funknode recover rejoin ${shellWord(dataDir)} --yes\``;
    // A restore takes the ID of the node that made the backup by default, and `recover rejoin` would keep that ID.
    const restart = conflict.isIdInUse
      ? ' and, because its ID is in use there, restart it as a new node with a new, empty --data-dir and'
      : `${aside} and restart it with`;
    return (
      `${what}: it serves nothing but stale reads. Keys that only this ` +
      `cluster has are lost when its nodes move, so first save them with ${saveKeysCommand(locations.management)}. ` +
      "To import them later, or to continue with this data instead of the other cluster's, " +
      'see `funknode recover --help`. ' +
      `To move this node to the other cluster, stop it${restart} ${joining}`
    );
  }
  const what = `${who} belongs to another cluster with the same name, ${theirs}`;
  if (survivor === 'ours') {
    const next = isMerging
      ? 'It has no data, so its nodes will join this cluster automatically'
      : "Change nothing on this node. That node's log says how to save its keys and move it to this cluster";
    return `${what}, which has yielded to this one and stopped serving. ${next}`;
  }
  if (leaderless === undefined)
    return (
      `${what}, and neither cluster has yielded: both may be serving the same shards. Stop the nodes of one ` +
      'cluster. They cannot decide if the Raft port (TCP, 7947 by default) is blocked'
    );
  const awaited = locations.awaitedBy(leaderless).map((voter) => locations.describe(voter));
  return (
    `${what}. They cannot decide which one continues while ${leaderless === ours ? 'this' : 'that'} one has no ` +
    `leader: start ${awaited.length === 0 ? 'its voters with their' : formatNodesToStart(awaited)} data. ` +
    'If you have replaced it by restoring a backup, stop its nodes instead'
  );
}

export function strangerAdvice({ theirs, node, gossip }: Pick<Conflict, 'theirs' | 'node' | 'gossip'>): string {
  return (
    `node ${describeNode(node, gossip && formatEndpoint(gossip), undefined)} belongs to another cluster with the same name, ${theirs}. ` +
    'The two clusters ignore each other, and both keep serving. If they are meant to be separate, as in a restore ' +
    `drill, this is harmless. Otherwise, one cluster has to give up its keys: save them with ${saveKeysCommand()}, ` +
    'stop all its nodes, run `funknode recover rejoin DATA_DIR --yes` on each voter, and restart them with --join ' +
    'and an address in the other cluster'
  );
}

export function avoidedCopyAdvice({ theirs, gossip }: Pick<Conflict, 'theirs' | 'gossip'>): string {
  return (
    `cluster ${theirs} is a restored copy whose original was recently running, so this node looks for the original: ` +
    `to join the copy instead, restart it with --join ${gossip ? shellWord(formatEndpoint(gossip)) : 'ADDRESS'}`
  );
}
