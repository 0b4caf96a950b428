/**
 * The options for batching events for handler scripts and Serf agent RPC clients, as a Serf agent does. See
 * serf-wire.md 19.2.
 */
import type { AgentTiming } from '../../model/gossip/agent-event.ts';
import { durationOption, type DurationOption, type Option, type OptionTable } from '../option.ts';

export interface CoalescingOptions {
  /**
   * The maximum time to batch member events for event handlers and RPC clients, after the first of a burst. 0 disables
   * batching. Accepts milliseconds or a duration string, from 0 ms to 1 h. Default: 3 s.
   */
  readonly coalescePeriod?: DurationOption | undefined;
  /**
   * A batch of member events is delivered early if no new event arrives for this long. 0 disables batching. Accepts
   * milliseconds or a duration string, from 0 ms to 1 h. Default: 1 s.
   */
  readonly quiescentPeriod?: DurationOption | undefined;
  /**
   * The maximum time to batch user events that allow coalescing. 0 disables batching. Accepts milliseconds or a
   * duration string, from 0 ms to 1 h. Default: 3 s.
   */
  readonly userCoalescePeriod?: DurationOption | undefined;
  /**
   * A batch of coalesced user events is delivered early if no new event arrives for this long. 0 disables batching.
   * Accepts milliseconds or a duration string, from 0 ms to 1 h. Default: 1 s.
   */
  readonly userQuiescentPeriod?: DurationOption | undefined;
}

/** Serf's CoalescePeriod, QuiescentPeriod, UserCoalescePeriod and UserQuiescentPeriod, in milliseconds. */
export interface CoalescingValues {
  readonly coalescePeriod: number;
  readonly quiescentPeriod: number;
  readonly userCoalescePeriod: number;
  readonly userQuiescentPeriod: number;
}

/** The defaults are the same as the Serf agent's. */
export const COALESCING_OPTIONS: OptionTable<CoalescingValues> = {
  coalescePeriod: period(
    3_000,
    'maximum time to batch member events for event handlers and RPC clients, after the first of a burst',
  ),
  quiescentPeriod: period(1_000, 'deliver a batch of member events early if no new one has arrived for this long'),
  userCoalescePeriod: period(3_000, 'maximum time to batch user events that allow coalescing'),
  userQuiescentPeriod: period(
    1_000,
    'deliver a batch of user events early if no new coalescable event has arrived for this long',
  ),
};

function period(defaultMs: number, text: string): Option<number> {
  return durationOption([0, 3_600_000], defaultMs, {
    group: 'Monitoring',
    isAdvanced: true,
    text: `${text}; 0ms disables batching`,
  });
}

export function agentTiming(values: CoalescingValues): AgentTiming {
  return {
    members: { windowMs: values.coalescePeriod, quietMs: values.quiescentPeriod },
    users: { windowMs: values.userCoalescePeriod, quietMs: values.userQuiescentPeriod },
  };
}
