/** `funkctl members`: lists all members with their role, age, state and last heartbeat. */
import type { ClusterMember } from '../../../src/client.ts';
import { TAG_ROLE } from '../../../src/model/tags.ts';
import { memberState } from '../member-state.ts';
import { withNode } from '../connection.ts';
import { formatDuration } from '../../../src/model/text/durations.ts';
import { type GlobalOptions, tagFilter } from '../options.ts';
import { EXIT_USAGE, ExitError } from '../exit-codes.ts';
import { type Cell, printable, printJson, printNotice, printTable } from '../output.ts';

export interface MembersOptions extends GlobalOptions {
  /** Whether to also show gossip addresses and tags. */
  readonly tags?: boolean;
  readonly name?: string;
  readonly status?: string;
  /** Filters of the form `tag=regex`. */
  readonly tag: readonly string[];
}

const STATES: readonly string[] = ['alive', 'leaving', 'left', 'failed'];

export async function showMembers(options: MembersOptions): Promise<void> {
  const { name = '', status = '', tag } = options;
  if (/^[a-z]+$/i.test(status) && !STATES.includes(status))
    throw new ExitError(EXIT_USAGE, `--status ${status}: expected one of ${STATES.join(', ')}`);
  const filter = { name, status, tags: Object.fromEntries(tag.map(tagFilter)) };
  const answer = await withNode(options, (client) => client.members(filter));
  if (options.json) return printJson(answer);
  const more = options.tags === true;
  printTable([
    ['NAME', 'ROLE', 'AGE', 'STATE', 'API-ADDR', 'HEARTBEAT', ...(more ? ['ADDRESS', 'TAGS'] : [])],
    ...answer.members.map((member) => [...formatRow(member), ...(more ? addressAndTags(member) : [])]),
  ]);
  printSpares(answer.members);
}

/**
 * Lists the spares, which are nodes that have the `voter` role but do not vote because the number of voters is kept
 * odd. In a two-node cluster, for example, only one node votes.
 */
function printSpares(members: readonly ClusterMember[]): void {
  const spare = members.filter(
    ({ role, tags, serfState, isRemoved }) =>
      role === 'NonVoter' && tags[TAG_ROLE] === 'voter' && serfState === 'alive' && !isRemoved,
  );
  // If there are no voters yet, there is no cluster for the spares to wait for.
  if (spare.length === 0 || !members.some(({ role }) => role === 'Leader' || role === 'Follower')) return;
  const names = spare.map(({ name }) => printable(name)).join(', ');
  printNotice(
    `Waiting to become voters: ${names}. The number of voters is kept odd, so another node must join or a voter must leave first.`,
  );
}

function formatRow(member: ClusterMember): Cell[] {
  return [
    printable(member.name),
    member.role,
    // The age is not available for Raft members that are unknown to gossip.
    member.serfState === '' ? '-' : formatDuration(member.ageMs),
    member.isRemoved ? { text: 'removed', color: 'yellow' } : stateText(memberState(member)),
    member.managementAddress === '' ? '-' : printable(member.managementAddress),
    member.heardMsAgo < 0 ? '-' : formatDuration(member.heardMsAgo),
  ];
}

function stateText(state: string): Cell {
  // The member has been removed from the gossip member list, or has not been seen since the responding node started.
  if (state === '') return { text: 'unknown', color: 'red' };
  return state === 'failed'
    ? { text: state, color: 'red' }
    : state === 'alive'
      ? state
      : { text: state, color: 'yellow' };
}

function addressAndTags(member: ClusterMember): string[] {
  const tags = Object.entries(member.tags).sort(([a], [b]) => (a < b ? -1 : 1));
  const shown = tags.map(([name, value]) => printable(`${name}=${value}`));
  return [printable(member.address), [...shown, ...(member.tagsIncomplete ? ['...'] : [])].join(',')];
}
