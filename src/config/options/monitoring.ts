/** The options for metrics and logging. */
import { choice } from '../option-values.ts';
import { option, type OptionTable } from '../option.ts';
import type { MonitoringValues } from '../option-types.ts';

export const MONITORING_OPTIONS: OptionTable<MonitoringValues> = {
  metrics: option(
    choice(['prometheus', 'none'], { blackhole: 'none', basic: 'prometheus', extensive: 'prometheus' })
      .orInput("'blackhole'")
      .default('prometheus'),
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
      libraryText: 'minimum severity of messages to log; in an embedded node, it applies only to `logger: console`',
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
    libraryText: 'log format of the `funknode` program, which has no effect on an embedded node',
    text: 'log format; "auto" uses text on a terminal and JSON otherwise',
    expected: 'auto, text or json',
    valueName: 'format',
    fallback: 'auto',
  }),
};
