/**
 * Handles errors that a router catches while processing a request. Only that request fails, and the error is passed to
 * `onError` or emitted as a process warning.
 */
import { ContainedFailures, type ReportFailure } from '../../model/contained-failures.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { printable } from '../../model/text/printed-text.ts';
import type { RouteCounts } from './route-counts.ts';
import { RouteError } from '../../api/routing/route-error.ts';

/** Reports and counts routing errors. Its methods never throw, even if `onError` does. */
export class RouteFailures {
  readonly #counts: RouteCounts;
  readonly #warn: ReportFailure;
  readonly #onError: ReportFailure;

  constructor(service: string, counts: RouteCounts, onError: ReportFailure | undefined) {
    this.#counts = counts;
    this.#warn = warningReporter(service);
    this.#onError = onError ?? this.#warn;
  }

  /** Reports an error. `operation` describes what failed, such as `the shard function`. */
  report(error: unknown, operation: string): void {
    const notify = async (): Promise<void> => this.#onError(error, operation);
    notify().catch((failure: unknown) => {
      this.#warn(error, operation);
      this.#warn(failure, 'onError');
    });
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

function warningReporter(service: string): ReportFailure {
  const warnings: Logger = {
    log: (_level, _event, { text, stack, suppressed }) => {
      const more = typeof suppressed === 'number' ? ` (${suppressed} earlier errors were not printed)` : '';
      const frames = typeof stack === 'string' ? stack.split('\n').filter((line) => line.startsWith('    at ')) : [];
      // Escape control characters. An error message may quote the request, which must not be able to forge log lines or
      // control the terminal.
      process.emitWarning(`router of ${service}: ${printable(String(text))}${more}`, {
        type: 'FunknodeWarning',
        ...(frames.length > 0 && { detail: frames.map(printable).join('\n') }),
      });
    },
    child: () => warnings,
  };
  return new ContainedFailures(warnings, () => performance.now()).reporter('other');
}
