/** Options that batch events for handler scripts and clients of the Serf agent RPC, as a Serf agent does: serf-wire.md 19.2. */
import type { AgentTiming } from '../model/agent-event.ts';
import { durationOption, type Option, type OptionTable } from './option.ts';

/** serf: CoalescePeriod, QuiescentPeriod, UserCoalescePeriod, UserQuiescentPeriod; milliseconds. */
export interface CoalescingValues {
  readonly coalescePeriod: number;
  readonly quiescentPeriod: number;
  readonly userCoalescePeriod: number;
  readonly userQuiescentPeriod: number;
}

/** Defaults of the Serf agent. */
export const COALESCING_OPTIONS: OptionTable<CoalescingValues> = {
  coalescePeriod: period(3_000, 'maximum time to batch member events for event handlers and RPC clients'),
  quiescentPeriod: period(1_000, 'deliver the batch early when no member event has arrived for this long'),
  userCoalescePeriod: period(3_000, 'maximum time to batch user events that allow coalescing'),
  userQuiescentPeriod: period(1_000, 'deliver the batch early when no coalescing user event has arrived for this long'),
};

function period(usualMs: number, text: string): Option<number> {
  return durationOption([0, 3_600_000], usualMs, {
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
