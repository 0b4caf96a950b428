/** `funkctl nodes`: lists the nodes as the leader sees them, in clusterfunk's format. */
import { CallRefusedError } from '../../../src/client.ts';
import { memberState } from '../member-state.ts';
import { withNode } from '../connection.ts';
import { EXIT_REFUSED, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printTable } from '../output.ts';

export async function showNodes(options: GlobalOptions): Promise<void> {
  const [answer, { status }] = await withNode(options, (client) =>
    Promise.all([client.nodes(), client.status()]),
  ).catch((error: unknown) => {
    if (!(error instanceof CallRefusedError) || error.reason !== 'NO_LEADER') throw error;
    const advice = 'run `funkctl status` to see why; `funkctl members` works without a leader';
    throw new ExitError(EXIT_REFUSED, `${error.message}; ${advice}`, { cause: error });
  });
  const { nodeId, leaderId } = answer;
  const nodes = answer.nodes.map((node) => ({ ...node, isDrained: status.drainedNodes.includes(node.nodeId) }));
  if (options.json) return printJson({ nodeId, leaderId, nodes });
  printTable([
    [' ', 'Node ID', 'Raft', 'Serf'],
    ...nodes.map((node) => [node.leader ? '*' : ' ', printable(node.nodeId), node.raftState, memberState(node)]),
  ]);
  printLine('');
  // `Staging` is a clusterfunk term that users may not know, so explain it.
  if (nodes.some(({ raftState }) => raftState === 'Staging'))
    printNotice(
      'Staging: waiting to become a voter. The number of voters is kept odd, so another node must join or a voter must leave first.',
    );
  printLine(`Reporting node: ${printable(nodeId)}   Leader node: ${printable(leaderId)}`);
}
