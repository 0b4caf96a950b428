/**
 * The options for batching events for handler scripts and Serf agent RPC clients, as a Serf agent does. See
 * serf-wire.md 19.2.
 */
import type { AgentTiming } from '../../model/gossip/agent-event.ts';
import { durationOption, type Option, type OptionTable } from '../option.ts';
import type { CoalescingValues } from '../option-types.ts';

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
