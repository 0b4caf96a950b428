/** Inputs, effects and events of the liveness checker. */
import type { Endpoint } from '../../model/endpoint.ts';

export type LivenessInput =
  /**
   * Starts probing `id` at `endpoint`, which replaces any previous endpoint for that ID. `expectedMs` has the same
   * effect as a `heard` input with that value.
   */
  | {
      readonly kind: 'watch';
      readonly id: string;
      readonly endpoint: Endpoint;
      readonly expectedMs?: number | undefined;
    }
  | { readonly kind: 'unwatch'; readonly id: string }
  | { readonly kind: 'clear' }
  /**
   * Reports other traffic from `id`. As long as the traffic continues, the peer is probed only every `deadIntervalMs`.
   * `expectedMs` is set for periodic traffic that is slower than the probes. The peer is then not probed unless the
   * next message takes longer than that, apart from a rare check that UDP works.
   */
  | { readonly kind: 'heard'; readonly id: string; readonly expectedMs?: number | undefined }
  | { readonly kind: 'datagram'; readonly from: Endpoint; readonly bytes: Uint8Array };

export type LivenessEffect =
  | { readonly kind: 'sendDatagram'; readonly to: Endpoint; readonly bytes: Uint8Array }
  | { readonly kind: 'notify'; readonly event: LivenessEvent };

export type LivenessEvent =
  | { readonly kind: 'alive'; readonly id: string }
  | { readonly kind: 'dead'; readonly id: string }
  | { readonly kind: 'dropped'; readonly reason: string };
