/** Options for the pings that the leader uses to detect failed nodes. */
import { countOption, durationOption, type DurationOption, type OptionTable } from '../option.ts';

export interface LivenessOptions {
  /**
   * How often the leader pings a node that it has not otherwise heard from. Accepts milliseconds or a duration string,
   * from 10 ms to 1 min. Default: 150 ms.
   */
  readonly livenessInterval?: DurationOption | undefined;
  /** The number of consecutive unanswered pings before a node is considered dead, from 1 to 100. Default: 3. */
  readonly livenessRetries?: number | undefined;
}

export interface LivenessValues {
  readonly livenessInterval: number;
  readonly livenessRetries: number;
}

export const LIVENESS_OPTIONS: OptionTable<LivenessValues> = {
  livenessInterval: durationOption([10, 60_000], 150, {
    group: 'Monitoring',
    text: 'how often the leader pings a node that it has not otherwise heard from. The pings detect failed nodes so that their shards can be moved; for gossip probes, see --probe-interval',
  }),
  livenessRetries: countOption([1, 100], 3, {
    group: 'Monitoring',
    text: 'number of consecutive unanswered pings before a node is considered dead',
  }),
};
