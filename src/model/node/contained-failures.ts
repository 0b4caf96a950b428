/**
 * Logs and counts the unexpected errors that a node's entry points catch while handling a single request or event. Only
 * that request or event fails. Expected rejections and malformed input are not reported here, so every report indicates
 * a bug.
 */
import type { Logger } from '../ports/logger.ts';
import { namedErrorMessage, stackFrames, STORED_ERROR_CHARS_MAX } from '../text/error-text.ts';

/** The values of the `entry_point` metric label. */
export const ENTRY_POINTS = [
  'etcd_grpc',
  'etcd_http',
  'management',
  'http',
  'console',
  'serf_rpc',
  'gossip',
  'liveness',
  'peer',
  'discovery',
  'event_handler',
  'file',
  'other',
] as const;

export type EntryPoint = (typeof ENTRY_POINTS)[number];

/**
 * Logs and counts an unexpected error, and never throws. `operation` names what failed, such as an RPC, and must not
 * contain secrets.
 */
export type ReportFailure = (error: unknown, operation: string) => void;

/** The number of failures that each entry point logs per time window. Further failures are only counted. */
const LINES_PER_WINDOW = 5;
const WINDOW_MS = 60_000;
/** The maximum length of the logged text, which is needed because an error message may quote input of any size. */
const TEXT_CHARS_MAX = 4_000;

interface Tally {
  count: number;
  windowEndsAt: number;
  linesLeft: number;
  /** The number of failures since the last log line. */
  suppressed: number;
}

export class ContainedFailures {
  readonly #logger: Logger;
  readonly #now: () => number;
  readonly #tallies: Map<EntryPoint, Tally> = new Map();

  /** `now` returns monotonic milliseconds. */
  constructor(logger: Logger, now: () => number) {
    this.#logger = logger;
    this.#now = now;
  }

  /** Returns the function that an entry point calls to report failures. */
  reporter(entryPoint: EntryPoint): ReportFailure {
    return (error, operation) => this.#report(entryPoint, error, operation);
  }

  /**
   * Returns the failure count for each entry point. Entry points without failures are included, so that a rate query on
   * the metric shows the first failure.
   */
  counts(): readonly (readonly [EntryPoint, number])[] {
    return ENTRY_POINTS.map((entryPoint) => [entryPoint, this.#tallies.get(entryPoint)?.count ?? 0]);
  }

  #report(entryPoint: EntryPoint, error: unknown, operation: string): void {
    const now = this.#now();
    const tally = this.#tallies.get(entryPoint) ?? { count: 0, windowEndsAt: now, linesLeft: 0, suppressed: 0 };
    this.#tallies.set(entryPoint, tally);
    tally.count += 1;
    if (now >= tally.windowEndsAt) {
      tally.windowEndsAt = now + WINDOW_MS;
      tally.linesLeft = LINES_PER_WINDOW;
    }
    if (tally.linesLeft === 0) {
      tally.suppressed += 1;
      return;
    }
    const { suppressed } = tally;
    tally.linesLeft -= 1;
    tally.suppressed = 0;
    const stack = stackFrames(error).slice(0, TEXT_CHARS_MAX);
    this.#logger.log('error', 'internalError', {
      text: `${operation} failed: ${namedErrorMessage(error, STORED_ERROR_CHARS_MAX)}`.slice(0, TEXT_CHARS_MAX),
      entryPoint,
      ...(suppressed > 0 && { suppressed }),
      ...(stack !== '' && { stack }),
    });
  }
}

/**
 * Wraps a synchronous socket, timer or emitter callback. If the callback throws, the error is reported, and `onFailure`
 * is called to terminate the affected request or connection.
 */
export function contained<Args extends readonly unknown[]>(
  report: ReportFailure,
  operation: string,
  callback: (...args: Args) => void,
  onFailure?: () => void,
): (...args: Args) => void {
  return (...args) => {
    try {
      callback(...args);
    } catch (error) {
      report(error, operation);
      if (onFailure !== undefined) contained(report, operation, onFailure)();
    }
  };
}
