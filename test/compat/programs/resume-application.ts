/**
 * Opens the `application` data set with the clock set to the moment when the release was killed, because the saved
 * results of calls expire within minutes. It prints a `Resumed` for each location. The arguments are the root of the
 * build, the data set's directory, that moment in Unix milliseconds, and optionally the URL of a PostgreSQL database.
 */
import type * as recipes from '../../../src/recipes.ts';
import { until } from '../../support/until.ts';
import { LOCATIONS, startApplicationNode, TIMEOUT_MS } from '../application.ts';
import { importEntry, openBuild } from '../build.ts';
import { setClock } from '../shifted-clock.ts';
import { openTransfers, type TransferReport } from '../transfers.ts';

export interface Resumed {
  readonly transfer: TransferReport;
  /** The items that the queue with delayed items delivers at this time. */
  readonly delivered: readonly string[];
}

const [root = '', directory = '', killedAt = '', postgres] = process.argv.slice(2);
setClock(Number(killedAt));
const build = openBuild(root);
const { coordination } = await importEntry<typeof recipes>(build, './recipes');
const node = await startApplicationNode(build, directory, { thread: 'caller' });
await node.ready({ timeoutMs: TIMEOUT_MS });
const transfers = await openTransfers(build, node, { postgres });

async function takeAvailable(queue: recipes.Queue): Promise<string[]> {
  const texts = [(await queue.take({ timeoutMs: TIMEOUT_MS })).text];
  while ((await queue.counts()).waiting > 0) texts.push((await queue.take({ timeoutMs: TIMEOUT_MS })).text);
  return texts;
}

const resumed: Resumed[] = [];
for (const location of LOCATIONS) {
  await until('the transfer completes', async () => (await transfers.report(location)).outcomes.length > 0, TIMEOUT_MS);
  await using shared = coordination(node, { namespace: location });
  resumed.push({
    transfer: await transfers.report(location),
    delivered: await takeAvailable(shared.queue('reminders')),
  });
}
process.stdout.write(JSON.stringify(resumed), () => process.exit(0));
