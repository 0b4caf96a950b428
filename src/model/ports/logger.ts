/** The log levels, from most to least verbose. */
export type LogLevel = 'trace' | 'debug' | 'info' | 'warn' | 'error';

/**
 * A node's logger. Each call produces one structured line, and must never throw or block. Fields never contain secrets.
 */
export interface Logger {
  log(level: LogLevel, event: string, fields: Readonly<Record<string, unknown>>): void;
  /** Returns a logger that labels each line with the given component name. */
  child(component: string): Logger;
}

/**
 * A pino logger, which Fastify can share, or `console`. A pino logger receives each line's fields and applies its
 * own level. Any other object with these methods receives one string per line, from the node's `logLevel` up.
 */
export interface LevelLogger {
  debug(message: string): void;
  info(message: string): void;
  warn(message: string): void;
  error(message: string): void;
}

/** The loggers that an application can pass. NestJS's `Logger` has `log` in place of `info`. */
export type AnyLogger = Logger | LevelLogger | Record<'debug' | 'log' | 'warn' | 'error', (message: string) => void>;

/** Marks the hooks of the `funknode` program, which logs the node's events and settings itself. */
export const LOGS_EVENTS: unique symbol = Symbol('logsEvents');
