/** Adapts the loggers that an application may pass to the node's own `Logger`. */
import { type Check, isObject, kind } from '../../base/arguments.ts';
import type { AnyLogger, Logger, LogLevel } from '../../model/ports/logger.ts';
import { formatLine, formatMessage } from '../../model/text/log-text.ts';

/** The component that logs the cluster's events. The text of its lines already contains their other fields. */
export const CLUSTER_COMPONENT = 'cluster';

const LEVELS: readonly LogLevel[] = ['trace', 'debug', 'info', 'warn', 'error'];
const LEVEL_METHODS = ['debug', 'info', 'warn', 'error'] as const;
const NEST_METHODS = ['debug', 'log', 'warn', 'error'] as const;

type PinoLogger = Record<LogLevel, (fields: object, message: string) => void> & {
  child(bindings: object): PinoLogger;
};

export const LOGGER: Check = kind('a pino or NestJS logger, console, or an object with log() and child()', (value) =>
  [['log', 'child'], LEVEL_METHODS, NEST_METHODS].some((names) => hasMethods(value, names)),
);

/** `lowestLevel` applies only to `console`, because other loggers have a level of their own. */
export function adaptLogger(logger: AnyLogger, lowestLevel: () => LogLevel): Logger {
  if (hasMethods(logger, ['log', 'child'])) return logger as Logger;
  if (hasMethods(logger, ['child', ...LEVELS])) return fromPino(logger as unknown as PinoLogger);
  return fromConsole(logger as Console, lowestLevel);
}

/** A nested component replaces its parent, because pino would write the key twice. */
function fromPino(root: PinoLogger, pino: PinoLogger = root): Logger {
  return {
    log: (level, event, { text, ...fields }) => pino[level]({ event, ...fields }, formatMessage(event, { text })),
    child: (component) => fromPino(root, root.child({ component })),
  };
}

function fromConsole(output: Console, lowestLevel: () => LogLevel, component?: string): Logger {
  return {
    log: (level, event, fields) => {
      if (LEVELS.indexOf(level) < LEVELS.indexOf(lowestLevel())) return;
      const line = component === CLUSTER_COMPONENT ? formatLine(String(fields['text']), {}) : formatLine(event, fields);
      if (level === 'info' && !hasMethods(output, ['info'])) return output.log(`funknode: ${line}`);
      // `console.trace` would print a stack.
      return output[level === 'trace' ? 'debug' : level](`funknode: ${line}`);
    },
    child: (name) => fromConsole(output, lowestLevel, name),
  };
}

function hasMethods(value: unknown, names: readonly string[]): boolean {
  return isObject(value) && names.every((name) => typeof value[name] === 'function');
}
