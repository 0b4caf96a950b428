/** Writes the program's log to stderr, as JSON or text. */
import { type DestinationStream, type Logger as Pino, pino } from 'pino';
import type { PrettyOptions } from 'pino-pretty';
import type { OptionValues } from '../../src/config/option-types.ts';
import type { Logger, LogLevel } from '../../src/model/ports/logger.ts';
import { formatLine, formatMessage } from '../../src/model/text/log-text.ts';
import { printable, printableJson } from '../../src/model/text/printed-text.ts';
import type { EventLog } from '../../src/node/log/narrator.ts';
import { logsToJournal, withPriority } from './journal.ts';
import type { LogFile } from './log-file.ts';
import { StderrWriter } from './stderr-writer.ts';

export interface LogSettings {
  readonly level: LogLevel;
  readonly format: OptionValues['logFormat'];
  /** Whether stderr is a terminal. */
  readonly isTerminal: boolean;
  /** A directory that receives a copy of the log. */
  readonly directory?: string | undefined;
}

export interface Log extends Logger, EventLog {
  /** Whether the output is text rather than JSON. */
  readonly isText: boolean;
  /** Sets the level of this logger and all its children. */
  setLevel(level: LogLevel): void;
  /** Adds the node ID to all subsequent JSON lines. */
  setNodeId(node: string): void;
}

export async function openLog(settings: LogSettings): Promise<Log> {
  const isText = settings.format === 'text' || (settings.format === 'auto' && settings.isTerminal);
  const { directory } = settings;
  const file = directory === undefined ? undefined : new (await import('./log-file.ts')).LogFile(directory);
  if (file !== undefined) process.on('SIGHUP', () => file.reopen());
  const stderr = new StderrWriter((count) => {
    const text = `${count} log lines were dropped because stderr did not accept them: check the program that reads it`;
    log.say('error', 'logDropped', text, { count });
  });
  const shared: SharedLogState = { node: undefined, level: settings.level };
  const root = pino(
    {
      // The level is checked here rather than by pino, because `setLevel` must also affect existing child loggers.
      level: 'trace',
      base: null,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      hooks: { streamWrite: printableJson },
      mixin: () => (isText || shared.node === undefined ? {} : { node: shared.node }),
    },
    await openSink(stderr, file, isText, settings.isTerminal),
  );
  const log: Log = new PinoLog(root, isText, shared);
  return log;
}

async function openSink(
  stderr: StderrWriter,
  file: LogFile | undefined,
  isText: boolean,
  isTerminal: boolean,
): Promise<DestinationStream> {
  const isJournal = logsToJournal();
  const forStderr = await formatter(isText, isTerminal);
  const forFile = await formatter(isText, false);
  return {
    write: (line) => {
      file?.write(forFile(line));
      const text = forStderr(line);
      stderr.write(isJournal ? withPriority(/^\{"level":"(\w+)"/.exec(line)?.[1] ?? '', text) : text);
    },
  };
}

/** The state that a logger shares with all its children. */
interface SharedLogState {
  node: string | undefined;
  level: LogLevel;
}

class PinoLog implements Log {
  readonly isText: boolean;
  readonly #pino: Pino;
  readonly #shared: SharedLogState;

  constructor(out: Pino, isText: boolean, shared: SharedLogState) {
    this.#pino = out;
    this.isText = isText;
    this.#shared = shared;
  }

  setNodeId(node: string): void {
    this.#shared.node = node;
  }

  setLevel(level: LogLevel): void {
    this.#shared.level = level;
  }

  log(level: LogLevel, event: string, fields: Readonly<Record<string, unknown>>): void {
    if (!this.#isLevelEnabled(level)) return;
    if (this.isText) this.#pino[level]({}, formatLine(event, fields));
    else this.#pino[level]({ event, ...fields }, formatMessage(event, fields));
  }

  say(level: LogLevel, event: string, text: string, fields: Readonly<Record<string, unknown>> = {}): void {
    if (!this.#isLevelEnabled(level)) return;
    if (this.isText) this.#pino[level]({}, event === 'broken' ? printableStack(text) : printable(text));
    else this.#pino[level]({ event, ...fields }, text);
  }

  #isLevelEnabled(level: LogLevel): boolean {
    return (pino.levels.values[level] ?? 0) >= (pino.levels.values[this.#shared.level] ?? 0);
  }

  child(subsystem: string): Logger {
    return new PinoLog(this.#pino.child({ room: subsystem }), this.isText, this.#shared);
  }
}

/**
 * Keeps the frames of a stack trace on their own lines. Other line breaks are escaped, because an error message may
 * contain text from a peer.
 */
function printableStack(stack: string): string {
  return stack
    .split(/\n(?= {4}at )/)
    .map(printable)
    .join('\n');
}

/** Returns the function that turns a JSON line into output. Only text output loads pino-pretty. */
async function formatter(isText: boolean, isTerminal: boolean): Promise<(line: string) => string> {
  return isText ? (await import('pino-pretty')).default.prettyFactory(prettyOptions(isTerminal)) : String;
}

function prettyOptions(isTerminal: boolean): PrettyOptions {
  return {
    colorize: isTerminal && wantsColor(),
    translateTime: 'SYS:HH:MM:ss.l',
    ignore: 'pid,hostname,room',
    customPrettifiers: { level: (level: unknown) => LEVEL_NAMES[String(level)] ?? String(level) },
    singleLine: true,
  };
}

/** Warnings and errors are printed in uppercase so that they stand out. */
const LEVEL_NAMES: Readonly<Record<string, string>> = { warn: 'WARN', error: 'ERROR' };

function wantsColor(): boolean {
  const { NO_COLOR, FORCE_COLOR, TERM } = process.env as { NO_COLOR?: string; FORCE_COLOR?: string; TERM?: string };
  return (FORCE_COLOR !== undefined && FORCE_COLOR !== '0') || ((NO_COLOR ?? '') === '' && TERM !== 'dumb');
}
