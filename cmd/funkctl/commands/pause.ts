/**
 * `funkctl pause` and `resume`: suspend and resume voluntary moves. During a pause, shards are moved and voters are
 * replaced only when necessary.
 */
import type { NodeStatus } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import { EXIT_USAGE, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printTable } from '../output.ts';
import { userName } from '../../../src/io/platform/user.ts';

type Pauses = NodeStatus['pauses'];

export async function pauseMoves(
  {
    reason,
    forMs,
    holder = userName(),
  }: { readonly reason?: string; readonly forMs?: number; readonly holder?: string },
  options: GlobalOptions,
): Promise<void> {
  if (reason === undefined && forMs === undefined) return await listPauses(options);
  if (reason === undefined || forMs === undefined)
    throw new ExitError(
      EXIT_USAGE,
      'a pause requires a reason and a duration, such as: --reason "new switch" --for 2h',
    );
  await withNode(options, (client) => client.operations.pause({ holder, reason, forMs }));
  if (options.json) return printJson({ holder, reason, endsInMs: forMs });
  printLine(`Voluntary moves are paused for ${formatDuration(forMs)} (held by ${printable(holder)})`);
}

export async function resumeMoves(
  { holder = userName(), all }: { readonly holder?: string; readonly all: boolean },
  options: GlobalOptions,
): Promise<void> {
  const ended = await withNode(options, async (client) => {
    const holders = all ? (await client.status()).status.pauses.map((pause) => pause.holder) : [holder];
    for (const one of holders) await client.operations.resume(one);
    return holders;
  });
  if (options.json) return printJson({ ended });
  printLine(ended.length === 0 ? 'No pause is active' : `Ended the pause held by ${ended.map(printable).join(', ')}`);
}

async function listPauses(options: GlobalOptions): Promise<void> {
  const { pauses } = await withNode(options, async (client) => (await client.status()).status);
  if (options.json) return printJson({ pauses });
  if (pauses.length === 0) return printLine('No pause is active: shards and voter roles are reassigned as needed');
  printTable([
    ['HOLDER', 'EXPIRES IN', 'REASON'],
    ...pauses.map((pause) => [printable(pause.holder), formatDuration(pause.endsInMs), printable(pause.reason)]),
  ]);
}

/** Formats the pauses for `funkctl status`. */
export function pausesText(pauses: Pauses): string {
  return pauses
    .map(
      ({ holder, reason, endsInMs }) =>
        `${formatDuration(endsInMs)} left, held by ${printable(holder)}: ${printable(reason)}`,
    )
    .join('; ');
}
