/** Marks log lines with their priority when stderr is connected to the systemd journal (see sd-daemon(3)). */
import { fstatSync } from 'node:fs';

const STDERR = 2;
const PRIORITIES: Readonly<Record<string, number>> = { fatal: 2, error: 3, warn: 4, info: 6, debug: 7, trace: 7 };

/**
 * Returns true if stderr is the journal's stream. systemd sets `JOURNAL_STREAM` to its device and inode,
 * but child processes inherit the variable even if their output is redirected.
 */
export function logsToJournal(): boolean {
  const stream = process.env['JOURNAL_STREAM'];
  if (stream === undefined) return false;
  const { dev, ino } = fstatSync(STDERR, { bigint: true });
  return stream === `${dev}:${ino}`;
}

/** Prefixes each line of the text, because the journal stores every line as an entry. It removes the prefix again. */
export function withPriority(level: string, text: string): string {
  return text.replace(/^(?=.)/gm, `<${PRIORITIES[level] ?? PRIORITIES['info']}>`);
}
