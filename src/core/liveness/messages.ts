/** Inputs, effects and events of the liveness checker. */
import type { Endpoint } from '../../model/endpoint.ts';

export type LivenessInput =
  /** Starts probing `id` at `endpoint`, replacing any endpoint at which it was watched before. */
  | { readonly kind: 'watch'; readonly id: string; readonly endpoint: Endpoint }
  | { readonly kind: 'unwatch'; readonly id: string }
  | { readonly kind: 'clear' }
  /** Reports other traffic from `id`. As long as that continues, the peer is probed as rarely as a dead one. */
  | { readonly kind: 'heard'; readonly id: string }
  | { readonly kind: 'datagram'; readonly from: Endpoint; readonly bytes: Uint8Array };

export type LivenessEffect =
  | { readonly kind: 'sendDatagram'; readonly to: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'notify'; readonly event: LivenessEvent };

export type LivenessEvent =
  | { readonly kind: 'alive'; readonly id: string }
  | { readonly kind: 'dead'; readonly id: string }
  | { readonly kind: 'dropped'; readonly reason: string };
