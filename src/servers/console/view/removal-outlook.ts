/** Predicts what the removal of a node does to the voters. The leader's rules are in `autopilot-plan.ts`. */
import { TAG_MIN_VOTERS, TAG_ROLE } from '../../../model/gossip/tags.ts';
import type { ClusterState } from './cluster-state.ts';

export interface Outlook {
  readonly text: string;
  /** `impossible` means that the action would fail, so the page does not let the user confirm it. */
  readonly severity: 'notice' | 'warning' | 'impossible';
}

export function removalOutlook({ node, members }: ClusterState, name: string): Outlook {
  if (node.voters.length === 0)
    return {
      severity: 'warning',
      text: "This node does not know the voters. Use a voter's console to see the effect.",
    };
  if (node.leader === '')
    return { severity: 'impossible', text: 'A node can be removed only while there is a leader.' };
  if (name === node.leader)
    return { severity: 'impossible', text: `${name} is the leader. Make it step down first, and then remove it.` };
  if (!node.voters.includes(name)) return { severity: 'notice', text: 'The voters do not change.' };
  const running = members.filter(
    (member) => member.status === 'alive' && !member.isRemoved && !node.silent.includes(member.name),
  );
  const rest = node.voters.filter((voter) => voter !== name);
  const down = rest.filter((voter) => !running.some((member) => member.name === voter));
  if (2 * down.length >= rest.length)
    return {
      severity: 'impossible',
      text: `The remaining voters would have no quorum. First start or remove ${down.join(' and ')}.`,
    };
  const remaining = (count: number): string => {
    const spare = Math.ceil(count / 2) - 1 - down.length;
    const failures = spare <= 0 ? 'no failure' : spare === 1 ? '1 failure' : `${spare} failures`;
    return `The cluster will have ${count} ${count === 1 ? 'voter' : 'voters'}, and tolerate ${failures}.`;
  };
  if (rest.length % 2 === 1) return { severity: 'notice', text: remaining(rest.length) };
  if (running.some((member) => member.tags[TAG_ROLE] === 'voter' && !node.voters.includes(member.name)))
    return { severity: 'notice', text: 'A spare node takes over its vote, unless automatic joining is turned off.' };
  const others = running.filter((member) => member.name !== name);
  if (others.some(({ tags }) => Number(tags[TAG_MIN_VOTERS]) >= rest.length))
    return { severity: 'warning', text: remaining(rest.length) };
  const followers = rest.filter((voter) => voter !== node.leader);
  const loser = followers.length === 1 ? `${followers[0]} also loses its vote` : 'another node also loses its vote';
  const when = down.length === 0 ? 'although it is healthy' : 'once all voters are running';
  return {
    severity: 'warning',
    text: `The number of voters is kept odd, so ${loser}, ${when}. ${remaining(rest.length - 1)} To prevent this, add a node first.`,
  };
}
