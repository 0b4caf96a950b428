/** Reports errors from application code that the library runs, when no caller can receive them. */
import { ContainedFailures, type ReportFailure } from '../model/node/contained-failures.ts';
import type { Logger } from '../model/ports/logger.ts';
import { emitWarning } from '../io/process-warning.ts';

/**
 * Returns a function that passes errors to `onError` and never throws. If there is no `onError`, or if it fails, errors
 * are emitted as process warnings that start with `source`, at most five per minute. With `mustPrint`, they go to stderr
 * if nothing listens for warnings, as with `--no-warnings`.
 */
export function applicationErrorReporter(
  source: string,
  onError: ReportFailure | undefined,
  { mustPrint = false }: { readonly mustPrint?: boolean } = {},
): ReportFailure {
  const warn = warningReporter(source, mustPrint);
  return (error, operation) => {
    const notify = async (): Promise<void> => (onError ?? warn)(error, operation);
    notify().catch((failure: unknown) => {
      warn(error, operation);
      warn(failure, 'onError');
    });
  };
}

/** Calls a hook whose result nothing waits for. If it throws or rejects, the error is reported. */
export function callHook(report: ReportFailure, name: string, hook: () => unknown): void {
  try {
    const result = hook();
    if (result !== undefined) Promise.resolve(result).catch((error: unknown) => report(error, name));
  } catch (error) {
    report(error, name);
  }
}

function warningReporter(source: string, mustPrint: boolean): ReportFailure {
  const warnings: Logger = {
    log: (_level, _event, { text, stack, suppressed }) => {
      const more = typeof suppressed === 'number' ? ` (${suppressed} earlier errors were not printed)` : '';
      emitWarning(`${source}: ${String(text)}${more}`, { stack, mustPrint });
    },
    child: () => warnings,
  };
  return new ContainedFailures(warnings, () => performance.now()).reporter('other');
}
