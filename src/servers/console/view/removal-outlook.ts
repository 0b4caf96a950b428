/** Predicts what the removal of a node does to the voters. The leader's rules are in `autopilot-plan.ts`. */
import { spareVoters, votersOf } from '../../../model/health/cluster-facts.ts';
import { isRunning, type MemberFacts } from '../../../model/health/member-facts.ts';
import type { Outlook } from './action.ts';
import { type ClusterState, toClusterFacts } from './cluster-state.ts';

export function removalOutlook(clusterState: ClusterState, name: string): Outlook {
  const facts = toClusterFacts(clusterState);
  const { leader } = facts;
  const voters = votersOf(facts);
  if (voters.length === 0)
    return {
      severity: 'warning',
      text: "This node does not know the voters. Use a voter's console to see the effect.",
    };
  if (leader === '') return { severity: 'impossible', text: 'A node can be removed only while there is a leader.' };
  if (name === leader)
    return { severity: 'impossible', text: `${name} is the leader. Make it step down first, and then remove it.` };
  const rest = voters.filter((voter) => voter.name !== name);
  if (rest.length === voters.length) return { severity: 'notice', text: 'The voters do not change.' };
  const down = rest.filter((voter) => !isRunning(voter)).map((voter) => voter.name);
  if (2 * down.length >= rest.length)
    return {
      severity: 'impossible',
      text: `The remaining voters would have no quorum. First start or remove ${down.join(' and ')}.`,
    };
  if (rest.length % 2 === 1) return { severity: 'notice', text: describeVoters(rest) };
  const others = facts.members.filter((member) => member.name !== name && member.status === 'alive');
  if (others.some(({ mayVote, isVoter }) => mayVote && !isVoter))
    return { severity: 'notice', text: 'A spare node takes over its vote, unless automatic joining is turned off.' };
  if (others.some(({ votersMin = 0 }) => votersMin >= rest.length))
    return { severity: 'warning', text: describeVoters(rest) };
  const followers = rest.filter((voter) => voter.name !== leader);
  const demoted = followers.find(isRunning);
  const loser = followers.length === 1 ? demoted?.name : 'another node';
  const when = down.length === 0 ? 'although it is healthy' : 'once all voters are running';
  const remaining = describeVoters(rest.filter((voter) => voter !== demoted));
  return {
    severity: 'warning',
    text: `The number of voters is kept odd, so ${loser} also loses its vote, ${when}. ${remaining} To prevent this, add a node first.`,
  };
}

function describeVoters(members: readonly MemberFacts[]): string {
  const spare = spareVoters({ members });
  const failures = spare <= 0 ? 'no failure' : spare === 1 ? '1 failure' : `${spare} failures`;
  return `The cluster will have ${members.length} ${members.length === 1 ? 'voter' : 'voters'}, and tolerate ${failures}.`;
}
