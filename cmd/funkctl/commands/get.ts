/** `funkctl get member`: lists the members in the format that Easegress uses. */
import type { ClusterMember } from '../../../src/client.ts';
import { TAG_ROLE } from '../../../src/model/tags.ts';
import { withNode } from '../connection.ts';
import { formatShortDuration } from '../../../src/model/text/durations.ts';
import { EXIT_REFUSED, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { type Cell, printable, printJson, printTable } from '../output.ts';

const MEMBER_NAMES: readonly string[] = ['member', 'members', 'mem', 'm'];

export async function getResource(kind: string, name: string | undefined, options: GlobalOptions): Promise<void> {
  if (!MEMBER_NAMES.includes(kind))
    throw new ExitError(
      EXIT_USAGE,
      `get ${printable(kind)}: only "get member" is supported; to read a key, use "funkctl kv get KEY"`,
    );
  const answer = await withNode(options, (client) => client.members());
  // Skip members that only take part in gossip, such as seeds, services and Serf agents.
  const nodes = answer.members.filter((member) => isNode(member) && (name ?? member.name) === member.name);
  if (name !== undefined && nodes.length === 0)
    throw new ExitError(
      EXIT_REFUSED,
      `member ${printable(name)} not found; run "funkctl get member" to list all members`,
    );
  if (options.json) return printJson({ ...answer, members: nodes });
  printTable([['NAME', 'ROLE', 'AGE', 'STATE', 'API-ADDR', 'HEARTBEAT'], ...nodes.map(formatRow)]);
}

function isNode({ role, tags }: ClusterMember): boolean {
  const kind = tags[TAG_ROLE];
  return role !== 'NonMember' && (kind === 'voter' || kind === 'non-voter' || role === 'Leader' || role === 'Follower');
}

function formatRow(member: ClusterMember): Cell[] {
  const isPrimary = member.tags[TAG_ROLE] === 'voter' || member.role === 'Leader' || member.role === 'Follower';
  return [
    printable(member.name),
    isPrimary ? 'primary' : 'secondary',
    member.serfState === '' ? 'unknown' : formatShortDuration(member.ageMs),
    formatState(member),
    member.managementAddress === '' ? '-' : printable(member.managementAddress),
    member.heardMsAgo < 0 ? 'unknown' : `${formatShortDuration(member.heardMsAgo)} ago`,
  ];
}

/** Formats the STATE column. In this column, `Standby` means that the node is not a voter. */
function formatState({ role, serfState }: ClusterMember): Cell {
  if (serfState === '') return { text: 'unknown', color: 'red' };
  if (serfState === 'failed' || serfState === 'left') return { text: serfState, color: 'red' };
  return role === 'Leader' || role === 'Follower' ? role : 'Standby';
}
