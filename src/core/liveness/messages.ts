/** Inputs, effects and events of the liveness checker. */
import type { Endpoint } from '../../model/endpoint.ts';

export type LivenessInput =
  /** Starts probing `id` at `endpoint`, which replaces any previous endpoint for that ID. */
  | { readonly kind: 'watch'; readonly id: string; readonly endpoint: Endpoint }
  | { readonly kind: 'unwatch'; readonly id: string }
  | { readonly kind: 'clear' }
  /**
   * Reports other traffic from `id`. As long as the traffic continues, the peer is probed only every `deadIntervalMs`.
   */
  | { readonly kind: 'heard'; readonly id: string }
  | { readonly kind: 'datagram'; readonly from: Endpoint; readonly bytes: Uint8Array };

export type LivenessEffect =
  | { readonly kind: 'sendDatagram'; readonly to: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'notify'; readonly event: LivenessEvent };

export type LivenessEvent =
  | { readonly kind: 'alive'; readonly id: string }
  | { readonly kind: 'dead'; readonly id: string }
  | { readonly kind: 'dropped'; readonly reason: string };
