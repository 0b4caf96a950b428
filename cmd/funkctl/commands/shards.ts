/** `funkctl shards` shows the number of shards per node, and `funkctl shards show` shows the owner of one shard. */
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printPairs, printTable } from '../output.ts';

const NO_MAP = 'there is no shard map yet; run `funkctl status` to see why';

export async function showShards(options: GlobalOptions): Promise<void> {
  const { nodeId, map, pendingVersion } = await withNode(options, (client) => client.shardMap({ ownersOnly: true }));
  if (map === null) throw new ExitError(EXIT_REFUSED, NO_MAP);
  const { version, committedAt, shardCount, nextShardCount, owners } = map;
  if (options.json)
    return printJson({ nodeId, version, committedAt, pendingVersion, shardCount, nextShardCount, owners });
  const total = shardCount + nextShardCount;
  printTable([
    ['Node ID', 'Shards', 'Percent'],
    ...owners.map((owner) => {
      const percent = total === 0 ? 0 : (owner.shardCount / total) * 100;
      return [printable(owner.nodeId), String(owner.shardCount), `(${percent.toFixed(1)}%)`];
    }),
  ]);
  printLine('');
  const change = nextShardCount === 0 ? '' : `, resizing to ${nextShardCount}`;
  printLine(`Reporting node: ${printable(nodeId)}    Total shards: ${shardCount}${change}`);
}

/** Shows one shard. During a resize, `count` specifies whether `shard` refers to the old or the new set of shards. */
export async function showShard(shard: number, count: number | undefined, options: GlobalOptions): Promise<void> {
  const { nodeId, map } = await withNode(options, (client) => client.shardMap());
  if (map === null) throw new ExitError(EXIT_REFUSED, NO_MAP);
  const numbering = count ?? map.shardCount;
  const isKnown = numbering === map.shardCount || (numbering === map.nextShardCount && numbering > 0);
  if (!isKnown) throw new ExitError(EXIT_REFUSED, `--of ${numbering}: the cluster has ${map.shardCount} shards`);
  if (shard >= numbering)
    throw new ExitError(EXIT_REFUSED, `shard ${shard} does not exist: shards are numbered from 0 to ${numbering - 1}`);
  const slot = numbering === map.shardCount ? shard : map.shardCount + shard;
  const owner = map.owners[map.ownerOf[slot] ?? -1];
  const standbys = map.standbys.flatMap(({ ownerOf }) => map.owners[(ownerOf[slot] ?? 0) - 1]?.nodeId ?? []);
  const epoch = map.epochs[slot] ?? 0;
  if (options.json)
    return printJson({ nodeId, shard, shardCount: numbering, owner, epoch, standbys, mapVersion: map.version });
  printPairs([
    ['Shard', `${shard} of ${numbering}`],
    ['Owner', `${printable(owner?.nodeId ?? '')} (worker id ${owner?.workerId ?? 0})`],
    ['Epoch', String(epoch)],
    ['Standbys', standbys.length === 0 ? 'none' : standbys.map(printable).join(', ')],
    ['Reporting node', printable(nodeId)],
  ]);
}
