/** Lease scenarios, each of which detects a planted bug. */
import { followerOf, form, leaderOf, type Scenario, split, whole } from './scenarios.ts';

export const LEASE_STORIES: readonly Scenario[] = [
  {
    name: 'a leader that was paused while another was elected grants no lease to a node that still follows it',
    options: { voters: 5 },
    play: (simulation) => {
      form(simulation);
      const leader = leaderOf(simulation);
      split(simulation, [leader, followerOf(simulation)]);
      leader.process?.pause(300 + simulation.chance.between(0, 400), 'stopped');
      simulation.run(4_000);
      simulation.network.heal();
      return whole(simulation, 'healing', 8_000);
    },
  },
];
