/** Parses a stream's event filter, such as `member-join,user:deploy`, or `*` for all events. See serf-wire.md 20.5. */
import { type AgentEvent, MEMBER_EVENT_NAMES } from '../../model/agent-event.ts';

const PLAIN: readonly string[] = [...MEMBER_EVENT_NAMES, 'user', 'query', '*'];
const TERMS_MAX = 64;

/** Returns a predicate for the filter, or undefined if the filter is invalid. */
export function parseEventFilter(text: string): ((event: AgentEvent) => boolean) | undefined {
  const terms = (text === '' ? '*' : text).split(',');
  const isKnown = (term: string): boolean => PLAIN.includes(term) || /^(?:user|query):/.test(term);
  if (terms.length > TERMS_MAX || !terms.every(isKnown)) return undefined;
  // As in a Serf agent, `user:` without a name matches every user event.
  const wanted = new Set(terms.map((term) => term.replace(/^(user|query):$/, '$1')));
  return (event) => wanted.has('*') || wordsFor(event).some((word) => wanted.has(word));
}

function wordsFor(event: AgentEvent): readonly string[] {
  return 'name' in event ? [event.event, `${event.event}:${event.name}`] : [event.event];
}
