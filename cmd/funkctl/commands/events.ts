/** `funkctl events`: lists the cluster events that a node has observed. */
import type { EventFilter } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import { EXIT_USAGE, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printTable } from '../output.ts';

const KINDS: readonly string[] = ['member', 'leader', 'map', 'command', 'refusal', 'voters', 'node', 'warning'];

export async function showEvents(eventFilter: EventFilter, options: GlobalOptions): Promise<void> {
  const unknownKind = eventFilter.kinds?.find((kind) => !KINDS.includes(kind));
  if (unknownKind !== undefined)
    throw new ExitError(EXIT_USAGE, `--kind ${unknownKind}: expected one of ${KINDS.join(', ')}`);
  const answer = await withNode(options, (client) => client.operations.events(eventFilter));
  if (options.json) return printJson(answer);
  if (answer.events.length === 0) return printLine(`Node ${printable(answer.nodeId)} has no matching events`);
  const rows = answer.events.map(({ atMs, kind, text, by }) => [
    formatLocalTime(new Date(atMs)),
    printable(kind),
    printable(by === '' ? text : `${text} (by ${by})`),
  ]);
  printTable([['TIME', 'KIND', `EVENT (SEEN BY ${printable(answer.nodeId)})`], ...rows]);
}

/** Formats a date in local time, as in a node's text log: `2026-03-01 14:05:09`. */
function formatLocalTime(at: Date): string {
  const two = (value: number): string => String(value).padStart(2, '0');
  const day = `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}`;
  return `${day} ${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}`;
}
