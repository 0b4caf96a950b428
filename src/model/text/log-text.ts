/** Formats a logger's events as text. */
import { printable } from './printed-text.ts';

/** The messages for events that the servers log with a name but no text. */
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
  linesForgotten: 'log lines were dropped while the application was busy',
  leaderSilent: 'the leader did not respond to a status request',
};

/** Returns the text for the `msg` field of a JSON log line. */
export function formatMessage(event: string, { text }: Readonly<Record<string, unknown>>): string {
  return text === undefined ? (EVENT_TEXTS[event] ?? event) : formatValue(text);
}

/** Returns the event and its fields as one line, which only the frames of a stack trace follow. */
export function formatLine(event: string, { text, stack, ...others }: Readonly<Record<string, unknown>>): string {
  const known = EVENT_TEXTS[event];
  const what = text !== undefined ? `${event}: ${formatValue(text)}` : known === undefined ? event : `${known}:`;
  const more = Object.entries(others).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${formatValue(value)}`],
  );
  const frames = typeof stack === 'string' ? stack.split('\n').filter((line) => line.startsWith('    at ')) : [];
  return [[what, ...more].join(' '), ...frames].map(printable).join('\n');
}

function formatValue(value: unknown): string {
  return typeof value === 'string' ? value : (JSON.stringify(value) ?? String(value));
}
