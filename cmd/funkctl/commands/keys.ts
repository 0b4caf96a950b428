/** `funkctl keys`: shows and changes the gossip keys of all members, as `serf keys` does. */
import type { ClusterMember, KeyOperation, KeysAnswer, ManagementClient } from '../../../src/client.ts';
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printTable } from '../output.ts';
import { pingMembers } from './reachability.ts';

const DONE: Readonly<Record<Exclude<KeyOperation, 'list'>, string>> = {
  install: 'Key installed',
  use: 'Primary key changed',
  remove: 'Key removed',
};

export async function manageKeys(
  operation: KeyOperation,
  key: string | undefined,
  options: GlobalOptions,
): Promise<void> {
  const query = key === undefined ? {} : { key };
  const { answer, silent } = await withNode(options, async (client) => {
    // List the members first, because one that does not respond may be marked as failed soon afterward.
    const { members } = await client.members({ status: 'alive' });
    const result = await client.keys(operation, query);
    const isComplete = result.responses >= result.members;
    // The keys have already changed, so print the result even if the unresponsive members cannot be identified.
    return { answer: result, silent: isComplete ? [] : await findUnresponsiveMembers(client, members).catch(() => []) };
  });
  if (options.json) printJson(answer);
  else if (operation === 'list') printKeys(answer);
  for (const { nodeId, text } of answer.messages) printNotice(`${printable(nodeId)}: ${printable(text) || 'failed'}`);
  const problem = describeProblem(answer, silent);
  if (problem !== undefined) throw new ExitError(EXIT_REFUSED, problem);
  if (operation !== 'list' && !options.json)
    printLine(`${DONE[operation]} on ${answer.responses} of ${answer.members} nodes`);
}

/** Returns an error message if any member failed or did not respond, which Serf also treats as an error. */
function describeProblem({ members, responses, failures }: KeysAnswer, silent: readonly string[]): string | undefined {
  if (responses >= members) return failures === 0 ? undefined : `${failures} of ${members} nodes reported failure`;
  const failed = failures === 0 ? '' : `, ${failures} of them with an error`;
  const noResponseNote = silent.length === 0 ? '' : `; no response from ${silent.map(printable).join(', ')}`;
  const advice = 'Repeat this command when all nodes are back, and keep the old key until then';
  return `${responses} of ${members} nodes responded${failed}${noResponseNote}. ${advice}`;
}

/**
 * Returns the names of the members that do not respond to a ping. This is needed because the response to a key
 * operation reports only how many members are missing.
 */
async function findUnresponsiveMembers(
  client: ManagementClient,
  members: readonly ClusterMember[],
): Promise<readonly string[]> {
  const silent = new Set(members.map(({ name }) => name));
  for await (const name of pingMembers(client)) silent.delete(name);
  return [...silent];
}

function printKeys({ keys, primaryKeys, members }: KeysAnswer): void {
  const primary = new Map(primaryKeys.map(({ key, members: count }) => [key, count]));
  const rows = [...keys]
    .sort((a, b) => (primary.get(b.key) ?? 0) - (primary.get(a.key) ?? 0) || (a.key < b.key ? -1 : 1))
    .map(({ key, members: count }) => {
      const uses = primary.get(key);
      return [printable(key), `[${count}/${members}]`, uses === undefined ? '' : `primary [${uses}/${members}]`];
    });
  if (rows.length > 0) printTable(rows);
}
