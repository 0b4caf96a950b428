/** Parses `[event[,event…]=]script`, the format of Serf's `-event-handler` option. See serf-wire.md 19.3. */
import { MEMBER_EVENT_NAMES, type MemberEventName } from './agent-event.ts';

export type HandlerEventName = MemberEventName | 'user' | 'query';

export interface HandlerFilter {
  readonly event: HandlerEventName | '*';
  /** The name of the user event or query, or undefined to match any name. */
  readonly name: string | undefined;
}

export interface HandlerSpec {
  /** The original value of the option. */
  readonly text: string;
  readonly filters: readonly HandlerFilter[];
  /** The command for `/bin/sh -c`, or for `cmd.exe` on Windows. */
  readonly script: string;
}

const EVENTS: readonly string[] = [...MEMBER_EVENT_NAMES, 'user', 'query', '*'];

/** Parses a handler specification. Returns an error message if it is invalid. */
export function parseHandlerSpec(text: string): HandlerSpec | string {
  const at = text.indexOf('=');
  const script = at < 0 ? text : text.slice(at + 1);
  if (script.trim() === '') return `"${text}" has no script`;
  if (at <= 0) return { text, filters: [{ event: '*', name: undefined }], script };
  const filters: HandlerFilter[] = [];
  for (const word of text.slice(0, at).split(',')) {
    const [event = '', name] = word.trim().split(/:(.*)/s);
    const hasUnexpectedName = name !== undefined && event !== 'user' && event !== 'query';
    if (!EVENTS.includes(event) || hasUnexpectedName)
      return `"${word}" is not an event; expected ${EVENTS.join(', ')}, user:NAME or query:NAME`;
    filters.push({ event: event as HandlerFilter['event'], name });
  }
  return { text, filters, script };
}

export function isWanted({ filters }: HandlerSpec, event: HandlerEventName, name: string | undefined): boolean {
  return filters.some(
    (filter) => filter.event === '*' || (filter.event === event && (filter.name === undefined || filter.name === name)),
  );
}
