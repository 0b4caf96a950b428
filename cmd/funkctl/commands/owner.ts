/** `funkctl owner`: shows which node owns a key's shard. */
import { shardOfString } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printPairs } from '../output.ts';

/** Maps the key to a shard with `shardOfString`, which services use by default. */
export async function showOwner(key: string, options: GlobalOptions): Promise<void> {
  const { nodeId, map } = await withNode(options, (client) => client.shardMap());
  if (map === null) throw new ExitError(EXIT_REFUSED, 'there is no shard map yet; run `funkctl status` to see why');
  const { shardCount, version: mapVersion } = map;
  const shard = shardOfString(key, shardCount);
  const owner = map.owners[map.ownerOf[shard] ?? -1];
  const epoch = map.epochs[shard] ?? 0;
  if (options.json) return printJson({ nodeId, key, shard, shardCount, owner, epoch, mapVersion });
  printPairs([
    ['Key', printable(key)],
    ['Owner', printable(owner?.nodeId ?? 'none')],
    ['Shard', `${shard} of ${shardCount}`],
    ['Epoch', String(epoch)],
  ]);
}
