/** The log of the program on stderr, as JSON or text. */
import { type DestinationStream, destination, type Logger as Pino, pino } from 'pino';
import type { Writable } from 'node:stream';
import type { LogFormat } from '../../src/config/options/monitoring.ts';
import type { Logger, LogLevel } from '../../src/model/ports/logger.ts';
import { printable, printableJson } from '../../src/model/text/printed-text.ts';

export interface LogSettings {
  readonly level: LogLevel;
  readonly format: LogFormat;
  /** Of stderr. */
  readonly isTerminal: boolean;
  /** Where the log is written, too. */
  readonly folder?: string | undefined;
}

export interface Log extends Logger {
  /** Logs a sentence; JSON also has `event` and `fields`. */
  say(level: LogLevel, event: string, text: string, fields?: Readonly<Record<string, unknown>>): void;
  /** Whether lines are text, not JSON. */
  readonly isText: boolean;
  /** Of this log and all that were made of it. */
  setLevel(level: LogLevel): void;
  /** Adds the node id to every JSON line from now on. */
  nameNode(node: string): void;
}

export async function openLog(settings: LogSettings): Promise<Log> {
  const isText = settings.format === 'text' || (settings.format === 'auto' && settings.isTerminal);
  const sink: DestinationStream = isText ? await prettyStream(settings.isTerminal) : openStderr();
  const shared: Shared = { node: undefined, level: settings.level };
  const root = pino(
    {
      // `setLevel` counts for loggers that were made before it, too, so the level is checked here and not by pino.
      level: 'trace',
      base: null,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      hooks: { streamWrite: printableJson },
      mixin: () => (isText || shared.node === undefined ? {} : { node: shared.node }),
    },
    settings.folder === undefined ? sink : await withFile(sink, settings.folder, isText),
  );
  return new PinoLog(root, isText, shared);
}

/** By a log and all that were made of it. */
interface Shared {
  node: string | undefined;
  level: LogLevel;
}

class PinoLog implements Log {
  readonly isText: boolean;
  readonly #pino: Pino;
  readonly #shared: Shared;

  constructor(out: Pino, isText: boolean, shared: Shared) {
    this.#pino = out;
    this.isText = isText;
    this.#shared = shared;
  }

  nameNode(node: string): void {
    this.#shared.node = node;
  }

  setLevel(level: LogLevel): void {
    this.#shared.level = level;
  }

  log(level: LogLevel, event: string, fields: Readonly<Record<string, unknown>>): void {
    if (!this.#isWanted(level)) return;
    if (!this.isText) {
      this.#pino[level]({ event, ...fields }, sentenceOf(event, fields));
      return;
    }
    const { text, stack, ...others } = fields;
    const known = EVENT_TEXTS[event];
    const what = text !== undefined ? `${event}: ${shown(text)}` : known === undefined ? event : `${known}:`;
    const more = Object.entries(others).flatMap(([name, value]) =>
      value === undefined ? [] : [`${name}=${shown(value)}`],
    );
    const frames = typeof stack === 'string' ? stack.split('\n').filter((line) => line.startsWith('    at ')) : [];
    this.#pino[level]({}, [[what, ...more].join(' '), ...frames].map(printable).join('\n'));
  }

  say(level: LogLevel, event: string, text: string, fields: Readonly<Record<string, unknown>> = {}): void {
    if (!this.#isWanted(level)) return;
    if (this.isText) this.#pino[level]({}, event === 'broken' ? printableStack(text) : printable(text));
    else this.#pino[level]({ event, ...fields }, text);
  }

  #isWanted(level: LogLevel): boolean {
    return (pino.levels.values[level] ?? 0) >= (pino.levels.values[this.#shared.level] ?? 0);
  }

  child(room: string): Logger {
    return new PinoLog(this.#pino.child({ room }), this.isText, this.#shared);
  }
}

/** Keeps the frames of a stack trace on their own lines. Other line breaks are escaped: an error's message may quote a peer. */
function printableStack(stack: string): string {
  return stack
    .split(/\n(?= {4}at )/)
    .map(printable)
    .join('\n');
}

/** The `msg` of a JSON line. */
export function sentenceOf(event: string, { text }: Readonly<Record<string, unknown>>): string {
  return text === undefined ? (EVENT_TEXTS[event] ?? event) : shown(text);
}

/** Loaded only where a folder is set. */
async function withFile(sink: DestinationStream, folder: string, isText: boolean): Promise<DestinationStream> {
  const { LogFile } = await import('./log-file.ts');
  const file = new LogFile(folder);
  const lines = isText ? await prettyStream(false, file) : file;
  return {
    write: (line) => {
      sink.write(line);
      lines.write(line);
    },
  };
}

/** Lines that are kept while stderr cannot be written; later ones are dropped. */
const UNWRITTEN_BYTES_MAX = 4 * 1024 * 1024;

/** A log that cannot be written, as on a full disk, does not stop the node. Each new line retries the lines that are waiting. */
function openStderr(): DestinationStream {
  return destination({ fd: 2, sync: true, maxLength: UNWRITTEN_BYTES_MAX }).on('error', () => undefined);
}

/** Loads pino-pretty only for text. */
async function prettyStream(
  isTerminal: boolean,
  to: DestinationStream | Writable = openStderr(),
): Promise<DestinationStream> {
  const { default: pretty } = await import('pino-pretty');
  return pretty({
    destination: to,
    sync: true,
    colorize: isTerminal && wantsColour(),
    translateTime: 'SYS:HH:MM:ss.l',
    ignore: 'pid,hostname,room',
    customPrettifiers: { level: (level: unknown) => LEVEL_NAMES[String(level)] ?? String(level) },
    singleLine: true,
  });
}

/** Texts for events that servers log by name. */
const EVENT_TEXTS: Readonly<Record<string, string>> = {
  audit: 'management or user request',
  auditFailed: 'failed to write the audit log',
  enforcedNotKept: 'failed to persist whether authentication is enforced',
  httpGarbage: 'malformed request on the HTTP port',
  httpServerFailed: 'the HTTP server has failed',
  malformedConnection: 'malformed connection on the management port',
  acceptFailed: 'the management port could not accept a connection',
  callsCut: 'management calls were aborted because the node stopped',
  handlerRun: 'event handler finished',
  leaderSilent: 'the leader did not respond to a status request',
};

/** Upper case stands out. */
const LEVEL_NAMES: Readonly<Record<string, string>> = { warn: 'WARN', error: 'ERROR' };

function wantsColour(): boolean {
  const { NO_COLOR, FORCE_COLOR, TERM } = process.env as { NO_COLOR?: string; FORCE_COLOR?: string; TERM?: string };
  return (FORCE_COLOR !== undefined && FORCE_COLOR !== '0') || ((NO_COLOR ?? '') === '' && TERM !== 'dumb');
}

function shown(value: unknown): string {
  return typeof value === 'string' ? value : (JSON.stringify(value) ?? String(value));
}
