/** Classifies the reasons why a router does not deliver a request. */
import type { RouteReason } from './route-headers.ts';

/** Whether each reason is a failure of the service, as opposed to a redirect, a caller's mistake or a graceful stop. */
export const IS_FAILURE: Readonly<Record<string, boolean>> = {
  moved: false,
  'bad-key': false,
  stopping: false,
  'too-many-hops': true,
  'queue-full': true,
  moving: true,
  'no-owner': true,
  'map-behind': true,
  'no-endpoint': true,
  unreachable: true,
  broken: true,
  timeout: true,
  'handler-failed': true,
  'not-forwardable': true,
} satisfies Record<RouteReason, boolean>;
