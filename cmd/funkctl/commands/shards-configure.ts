/** `funkctl shards set`, `unset`, `resize` and `settings`: change and show the shard distribution settings. */
import type { ShardSettingsAnswer, ShardSettingsChange } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printPairs } from '../output.ts';

export async function showSettings(options: GlobalOptions): Promise<void> {
  const { settings } = await withNode(options, (client) => client.shardMap({ ownersOnly: true }));
  if (settings === null)
    throw new ExitError(EXIT_REFUSED, 'this node has not joined a cluster yet, so there are no settings');
  if (options.json) return printJson(settings);
  printSettings(settings);
}

export async function configureShards(change: ShardSettingsChange, options: GlobalOptions): Promise<void> {
  const { leaderId, settings, unknown } = await withNode(options, async (client) => {
    const applied = await client.configureShards(change);
    const memberNames = new Set((await client.members()).members.map(({ name }) => name));
    return { ...applied, unknown: nodesIn(change).filter((node) => !memberNames.has(node)) };
  });
  // Settings may name nodes that will join later, so a mistyped name is not an error.
  for (const node of unknown)
    printNotice(`Warning: there is no node ${printable(node)}. The setting takes effect if it joins.`);
  if (options.json) return printJson({ leaderId, settings });
  printLine('The settings are now:');
  printSettings(settings);
}

/** Returns the nodes that the change adds a setting for. Nodes whose settings are being removed are ignored. */
function nodesIn({ nodeWeights = [], pin = [], avoid = [], exclude = [] }: ShardSettingsChange): string[] {
  const weighted = nodeWeights.filter(({ weight }) => weight !== undefined);
  // A selector such as `zone=a` is not a node ID.
  const named = avoid.filter(({ node }) => !node.includes('='));
  return [...new Set([...[...weighted, ...pin, ...named].map(({ node }) => node), ...exclude])];
}

function printSettings(settings: ShardSettingsAnswer): void {
  const rules = (list: ShardSettingsAnswer['pins']): string =>
    listed(list.map(({ from, to, nodeId }) => `${range(from, to)} on ${printable(nodeId)}`));
  printPairs([
    ['Balanced by', printable(settings.balance || 'count')],
    ['Standbys per shard', String(settings.replicas)],
    ['Moves per shard map', settings.moveCap === 0 ? 'no limit' : `at most ${settings.moveCap}`],
    ['Worker id quarantine', formatDuration(settings.workerQuarantineMs)],
    ['Weights', listed(settings.nodeWeights.map(({ nodeId, weight }) => `${printable(nodeId)} ${weight}`))],
    ['Costs', listed(settings.shardCosts.map(({ from, to, cost }) => `${range(from, to)} cost ${cost}`))],
    ['Pinned', rules(settings.pins)],
    ['Avoided', rules(settings.avoided)],
    ['Excluded nodes', listed(settings.excluded.map(printable))],
    ['Shard count', settings.nextShardCount === 0 ? 'unchanged' : `resizing to ${settings.nextShardCount}`],
    ['Version', String(settings.version)],
  ]);
}

function listed(items: readonly string[]): string {
  return items.length === 0 ? 'none' : items.join('; ');
}

function range(from: number, to: number): string {
  return from === to ? `shard ${from}` : `shards ${from}-${to}`;
}
