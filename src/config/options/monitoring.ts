/** The options for metrics and logging. */
import type { LogLevel } from '../../model/ports/logger.ts';
import { choice } from '../option-values.ts';
import { option, type OptionTable } from '../option.ts';

export type MetricsSink = 'prometheus' | 'none';
export type LogFormat = 'auto' | 'text' | 'json';

export interface MonitoringOptions {
  /**
   * `prometheus` serves metrics at `/metrics` on the HTTP endpoint; `none` or `blackhole` disables them. Default:
   * `prometheus`.
   */
  readonly metrics?: MetricsSink | 'blackhole' | undefined;
  /**
   * The lowest level that the `funknode` program logs. In an embedded node, it applies only to `logger: console`.
   * Default: `info`.
   */
  readonly logLevel?: LogLevel | undefined;
  /**
   * The log format of the `funknode` program; `auto` is text on a terminal and JSON otherwise. It has no effect on an
   * embedded node. Default: `auto`.
   */
  readonly logFormat?: LogFormat | undefined;
}

export interface MonitoringValues {
  readonly metrics: MetricsSink;
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
}

export const MONITORING_OPTIONS: OptionTable<MonitoringValues> = {
  metrics: option(
    choice(['prometheus', 'none'], { blackhole: 'none', basic: 'prometheus', extensive: 'prometheus' }).default(
      'prometheus',
    ),
    {
      group: 'Monitoring',
      text: 'metrics sink: "prometheus" exposes metrics at /metrics, and "none" disables them',
      expected: 'prometheus or none (blackhole)',
      valueName: 'sink',
      fallback: 'prometheus',
    },
  ),
  logLevel: option(
    choice(['trace', 'debug', 'info', 'warn', 'error'], { dpanic: 'error', panic: 'error', fatal: 'error' }).default(
      'info',
    ),
    {
      group: 'Monitoring',
      text: 'minimum severity of messages to log',
      expected: 'trace, debug, info, warn or error',
      valueName: 'level',
      fallback: 'info',
      aliases: [
        { name: 'verbose', gives: 'debug' },
        { name: 'debug', gives: 'debug' },
      ],
    },
  ),
  logFormat: option(choice(['auto', 'text', 'json'], { console: 'text' }).default('auto'), {
    group: 'Monitoring',
    text: 'log format; "auto" uses text on a terminal and JSON otherwise',
    expected: 'auto, text or json',
    valueName: 'format',
    fallback: 'auto',
  }),
};
