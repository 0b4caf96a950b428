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

/** Marks the hooks of the `funknode` program, which logs the node's events and settings itself. */
export const LOGS_EVENTS: unique symbol = Symbol('logsEvents');
