/**
 * The events that a Serf agent delivers to its handlers and RPC clients, coalesced in the same way as in the agent. See
 * serf-wire.md 19.2.
 */
import type { Member } from './member.ts';

export const MEMBER_EVENT_NAMES = [
  'member-join',
  'member-leave',
  'member-failed',
  'member-update',
  'member-reap',
] as const;
export type MemberEventName = (typeof MEMBER_EVENT_NAMES)[number];

export type AgentEvent =
  | { readonly event: MemberEventName; readonly members: readonly Member[] }
  | {
      readonly event: 'user';
      readonly name: string;
      readonly lamportTime: number;
      readonly payload: Uint8Array;
      readonly coalesce: boolean;
    }
  | {
      readonly event: 'query';
      readonly name: string;
      readonly lamportTime: number;
      readonly payload: Uint8Array;
      /** The token for responding to the query. It is valid until `deadline` (monotonic milliseconds). */
      readonly token: number;
      readonly deadline: number;
    };

/** Subscribes to all future events. Returns a function that unsubscribes. */
export type AgentEventSource = (listener: (event: AgentEvent) => void) => () => void;

/** A batch is delivered `windowMs` after its first event, or after `quietMs` without a new event. */
export interface CoalescerTiming {
  readonly windowMs: number;
  readonly quietMs: number;
}

/** The coalescing settings for member events and user events. */
export interface AgentTiming {
  readonly members: CoalescerTiming;
  readonly users: CoalescerTiming;
}
