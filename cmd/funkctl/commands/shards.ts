/** `funkctl shards` shows each node's shards and load, and `funkctl shards show` shows the owner of one shard. */
import type { LoadAnswer, ManagementClient } from '../../../src/client.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import { formatLoad } from '../../../src/model/shard-load.ts';
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printPairs, printTable } from '../output.ts';

const NO_MAP = 'there is no shard map yet; run `funkctl status` to see why';

/** The map is worth showing even if the leader, which has the load, does not respond. */
const LOAD_TIMEOUT_MS = 3_000;

export async function showShards(options: GlobalOptions): Promise<void> {
  const { nodeId, map, pendingVersion, load } = await withNode(options, async (client) => {
    const answer = await client.shardMap({ ownersOnly: true });
    return { ...answer, load: answer.settings?.balance === 'load' ? await readLoad(client) : undefined };
  });
  if (map === null) throw new ExitError(EXIT_REFUSED, NO_MAP);
  const { version, committedAt, shardCount, nextShardCount, owners } = map;
  if (options.json)
    return printJson({ nodeId, version, committedAt, pendingVersion, shardCount, nextShardCount, owners, load });
  const total = shardCount + nextShardCount;
  const loads = new Map(load?.nodes.map((one) => [one.nodeId, one.load]));
  const mean = [...loads.values()].reduce((sum, one) => sum + one, 0) / loads.size;
  const loadCells = (value: number): string[] => (mean > 0 ? [formatLoad(value), (value / mean).toFixed(2)] : []);
  const loadHeads = mean > 0 ? ['Load/s', 'Load/mean'] : [];
  printTable([
    ['Node ID', 'Shards', 'Percent', ...loadHeads],
    ...owners.map((owner) => {
      const percent = total === 0 ? 0 : (owner.shardCount / total) * 100;
      const cells = [printable(owner.nodeId), String(owner.shardCount), `(${percent.toFixed(1)}%)`];
      return [...cells, ...loadCells(loads.get(owner.nodeId) ?? 0)];
    }),
  ]);
  printLine('');
  if (load !== undefined && mean > 0) {
    const rows = load.hottest.map((one) => [String(one.shard), printable(one.nodeId), ...loadCells(one.load)]);
    printTable([['Hottest shards', 'Owner', ...loadHeads], ...rows]);
    printLine('');
  }
  if (load !== undefined) printLine(`Placement by load: ${printable(load.state)}`);
  const change = nextShardCount === 0 ? '' : `, resizing to ${nextShardCount}`;
  printLine(`Reporting node: ${printable(nodeId)}    Total shards: ${shardCount}${change}`);
}

async function readLoad(client: ManagementClient): Promise<LoadAnswer | undefined> {
  try {
    return await client.load({ timeoutMs: LOAD_TIMEOUT_MS });
  } catch (error) {
    printNotice(`Warning: the load is not available: ${printable(errorMessage(error))}`);
    return undefined;
  }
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
