/** Logs more than the program's log can buffer, prints the number of lines, and crashes on SIGTERM. */
import { openLog } from '../../../cmd/funknode/logging.ts';

const LINES = 6_000;
const LIFETIME_MS = 300_000;

const log = await openLog({ level: 'info', format: 'json', isTerminal: false });
process.on('SIGTERM', () => {
  log.say('error', 'broken', 'the last message');
  process.exit(70);
});
for (let line = 0; line < LINES; line++) log.say('info', 'flood', 'x'.repeat(1_000));
process.stdout.write(`${LINES}\n`);
setTimeout(() => process.exit(1), LIFETIME_MS);
