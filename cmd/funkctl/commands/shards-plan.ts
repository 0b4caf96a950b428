/** `funkctl shards plan`: previews the effect of a change to the nodes or settings, without applying it. */
import type { ShardPlan, ShardSettingsChange } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printTable } from '../output.ts';

/** The maximum number of moves to list. The rest are summarized in one line. */
const MOVES_SHOWN = 20;

export interface PlanRequest {
  readonly without: readonly string[];
  readonly joined: readonly string[];
  readonly change: ShardSettingsChange;
}

export async function planShards(request: PlanRequest, options: GlobalOptions): Promise<void> {
  const plan = await withNode(options, (client) => client.planShards(request));
  if (options.json) return printJson(plan);
  const hasZones = plan.nodes.some((node) => node.zone !== '');
  const hasStandbys = plan.nodes.some((node) => node.standbyBefore + node.standbyAfter > 0);
  printTable([
    [
      'Node ID',
      ...(hasZones ? ['Zone'] : []),
      'Weight',
      'Now',
      'After',
      ...(hasStandbys ? ['Standby now', 'Standby after'] : []),
      'In',
      'Out',
    ],
    ...plan.nodes.map((node) => [
      printable(node.nodeId),
      ...(hasZones ? [printable(node.zone === '' ? '-' : node.zone)] : []),
      String(node.weight),
      String(node.before),
      String(node.after),
      ...(hasStandbys ? [String(node.standbyBefore), String(node.standbyAfter)] : []),
      node.movesIn === 0 ? '-' : `+${node.movesIn}`,
      node.movesOut === 0 ? '-' : `-${node.movesOut}`,
    ]),
  ]);
  printLine('');
  for (const line of explainPlan(plan)) printLine(line);
  printLine('');
  printLine('This is a dry run: nothing was changed.');
}

function explainPlan(plan: ShardPlan): string[] {
  const total = plan.shardCount + plan.nextShardCount;
  const lines = [`${plan.moved} of ${total} shards would move; ${fewest(plan)}.`];
  for (const move of plan.moves.slice(0, MOVES_SHOWN)) lines.push(`  ${moveLine(move)}`);
  const rest = plan.moves.slice(MOVES_SHOWN);
  if (rest.length > 0)
    lines.push(`  and ${rest.reduce((sum, move) => sum + move.count, 0)} between ${rest.length} other pairs of nodes`);
  if (plan.standbysMoved > 0) {
    const zones =
      plan.standbysMovedForZones > 0
        ? `, ${plan.standbysMovedForZones} of them to avoid sharing a zone with another copy`
        : '';
    lines.push(`${plan.standbysMoved} standbys would be newly assigned${zones}.`);
  }
  if (plan.steps > 1)
    lines.push(
      `This would take ${plan.steps} shard map updates, with at most ${plan.settings?.moveCap ?? 0} moves each.`,
    );
  return [...lines, ...plan.notes.map((note) => `Note: ${note}.`)];
}

function fewest(plan: ShardPlan): string {
  if (plan.moved === plan.fewest) return plan.moved === 0 ? 'all shards are in place' : 'that is the minimum';
  return plan.isFewestExact ? `the minimum is ${plan.fewest}` : `at least ${plan.fewest} must move`;
}

function moveLine(move: ShardPlan['moves'][number]): string {
  const way = move.from === '' ? `to ${printable(move.to)}` : `${printable(move.from)} to ${printable(move.to)}`;
  const promoted = move.toStandby > 0 ? `, ${move.toStandby} of them to a standby` : '';
  const examples = move.examples.length < move.count ? `${move.examples.join(', ')}, ...` : move.examples.join(', ');
  return `${way}: ${move.count} (${REASONS[move.reason]?.(printable(move.from)) ?? move.reason}${promoted}): ${examples}`;
}

const REASONS: Readonly<Record<string, (from: string) => string>> = {
  death: (from) => `${from} has failed`,
  drain: (from) => `${from} is drained`,
  excluded: (from) => `${from} is excluded`,
  pin: () => 'pinned',
  avoid: (from) => `avoids ${from}`,
  balance: () => 'balance',
  new: () => 'had no owner',
};
