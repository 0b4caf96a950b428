/** Options for the pings that the leader uses to detect failed nodes. */
import { countOption, durationOption, type OptionTable } from '../option.ts';
import type { LivenessValues } from '../option-types.ts';

export const LIVENESS_OPTIONS: OptionTable<LivenessValues> = {
  livenessInterval: durationOption([10, 60_000], 150, {
    group: 'Monitoring',
    isNotForSeeds: true,
    text: 'how often the leader pings a node that it has not otherwise heard from. The pings detect failed nodes so that their shards can be moved; for gossip probes, see --probe-interval',
  }),
  livenessRetries: countOption([1, 100], 3, {
    group: 'Monitoring',
    isNotForSeeds: true,
    text: 'number of consecutive unanswered pings before a node is considered dead',
  }),
};
