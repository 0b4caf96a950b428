/**
 * Handles errors that a router catches while processing a request. Only that request fails, and the error is passed to
 * `onError` or emitted as a process warning.
 */
import { applicationErrorReporter } from '../../api/application-errors.ts';
import type { ReportFailure } from '../../model/contained-failures.ts';
import type { RouteCounts } from './route-counts.ts';
import { RouteError } from '../../api/routing/route-error.ts';

/** Reports and counts routing errors. Its methods never throw, even if `onError` does. */
export class RouteFailures {
  readonly #counts: RouteCounts;
  readonly #onError: ReportFailure;

  constructor(service: string, counts: RouteCounts, onError: ReportFailure | undefined) {
    this.#counts = counts;
    this.#onError = applicationErrorReporter(`router of ${service}`, onError);
  }

  /** Reports an error. `operation` describes what failed, such as `the shard function`. */
  report(error: unknown, operation: string): void {
    this.#onError(error, operation);
  }

  /**
   * Reports and counts an error from the application's handler. Returns a generic error that does not reveal the
   * original one to the caller.
   */
  inHandler(error: unknown, method: string): RouteError {
    this.report(error, `the handler for ${method}`);
    this.#counts.onRefused('handler-failed');
    return new RouteError('handler-failed', 'the handler failed; see the log on the node that ran it');
  }

  /**
   * Counts a request that was not forwarded, reports the error unless it is an ordinary rejection, and returns the
   * error to send to the caller.
   */
  inForwarding(error: unknown, method: string): RouteError {
    const refusal =
      error instanceof RouteError
        ? error
        : new RouteError('not-forwardable', 'forwarding failed; see the log on the node that received the request');
    if (refusal.reason === 'not-forwardable') this.report(error, `forwarding ${method}`);
    this.#counts.onRefused(refusal.reason, refusal.destination);
    return refusal;
  }
}
