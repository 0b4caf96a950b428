/** Converts thrown values to text. Any value can be thrown, so these functions accept anything and never throw. */
import { describeValue } from '../../base/arguments.ts';
import { HIDDEN, unlessSecret } from '../../base/secret-text.ts';

/** The length of an error that is saved in the store, or kept for a report. */
export const STORED_ERROR_CHARS_MAX = 1_000;
const ERROR_CHARS_MAX = 8_000;
/** The number of errors that are read, counting the causes and the members of an `AggregateError`. */
const ERRORS_MAX = 12;
/** The number of members of an `AggregateError`, and of fields of an object without a message, that are shown. */
const MEMBERS_MAX = 4;
const FIELDS_MAX = 8;
const NAME_CHARS_MAX = 100;
const URL_CREDENTIALS = /:\/\/[^/\s@]*@/g;
const UNPRINTABLE = 'a value that cannot be converted to text';

/** One error's text, and the separator that precedes it. */
interface Part {
  readonly separator: string;
  text: string;
}

/**
 * Describes a thrown value with its `code`, `errors` and `cause`, as in `fetch failed: connect ECONNREFUSED [::1]:80;
 * connect ECONNREFUSED 127.0.0.1:80`. A cause or a code that the text already has is not repeated. The longest messages
 * are shortened to fit `charsMax`, so that a long message cannot hide its cause.
 *
 * The message of one of funknode's own errors already explains its cause, so nothing is added to it.
 */
export function errorMessage(error: unknown, charsMax: number = ERROR_CHARS_MAX): string {
  const parts: Part[] = [];
  const seen = new Set<unknown>();
  const has = (text: string): boolean => parts.some((part) => part.text.includes(text));
  const visit = (value: unknown, separator: string): void => {
    if (seen.has(value) || seen.size >= ERRORS_MAX) return;
    seen.add(value);
    const code = codeOf(value);
    const isOwn = code.startsWith('FUNK_');
    const isError = value === error || typeof field(value, 'message') === 'string';
    // A cause can be any value, such as the URL of a webhook.
    const text = isError ? topMessage(value) : unlessSecret(topMessage(value));
    const first = parts.length;
    if (text !== '' && !has(text)) parts.push({ separator, text });
    if (isOwn) return;
    const next = (): string => (parts.length === first ? separator : ': ');
    const members = membersOf(value);
    const start = parts.length;
    for (const member of members.shown) visit(member, parts.length > start ? '; ' : next());
    if (members.omitted > 0) parts.push({ separator: '; ', text: `and ${members.omitted} more` });
    const cause = field(value, 'cause');
    if (cause !== undefined && cause !== null) visit(cause, next());
    if (code !== '' && !has(code)) {
      const own = parts[first];
      if (own === undefined) parts.push({ separator, text: code });
      else own.text += ` (${code})`;
    }
    const name = field(value, 'name');
    if (parts.length === 0 && typeof name === 'string') parts.push({ separator, text: name });
  };
  visit(error, '');
  return joined(parts, charsMax);
}

/** Returns only the message of the thrown value itself, for a remote caller, who must not learn its causes. */
export function topMessage(error: unknown): string {
  return shortened(messageOf(error), ERROR_CHARS_MAX).replace(URL_CREDENTIALS, `://${HIDDEN}@`);
}

/** Puts the error's class before {@link errorMessage}, for an error that indicates a bug. */
export function namedErrorMessage(error: unknown, charsMax: number = ERROR_CHARS_MAX): string {
  const name = field(error, 'name');
  const message = errorMessage(error, charsMax);
  return typeof name === 'string' && name !== message ? `${shortened(name, NAME_CHARS_MAX)}: ${message}` : message;
}

/** Returns {@link namedErrorMessage}, followed by the frames of the error's stack trace. */
export function errorStack(error: unknown): string {
  const frames = stackFrames(error);
  return frames === '' ? namedErrorMessage(error) : `${namedErrorMessage(error)}\n${frames}`;
}

/** Returns the lines of a stack trace that follow the message, whose own lines could pass for frames. */
export function stackFrames(error: unknown): string {
  const stack = field(error, 'stack');
  const message = field(error, 'message');
  if (typeof stack !== 'string') return '';
  const at = typeof message === 'string' && message.includes('\n') ? stack.indexOf(message) : -1;
  const rest = at === -1 ? stack : stack.slice(at + (message as string).length);
  const lines = rest.slice(-ERROR_CHARS_MAX).split('\n');
  return lines.filter((line) => line.startsWith('    at ')).join('\n');
}

/**
 * A deadline can cut a call's last attempt short, for example during a TLS handshake. Only an earlier attempt then
 * knows the cause, such as a certificate for another name.
 */
export function withEarlierError(timeout: string, earlier: unknown): string {
  return earlier === undefined ? timeout : `${timeout} (an earlier attempt failed: ${errorMessage(earlier)})`;
}

/** Avoids `instanceof Error`, because under Jest, Node.js's own errors come from another realm. */
function field(value: unknown, name: string | symbol): unknown {
  try {
    return typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined;
  } catch {
    return undefined; // A getter or a proxy has thrown, and the other fields may still be readable.
  }
}

function codeOf(value: unknown): string {
  const code = field(value, 'code');
  if (typeof code === 'string') return shortened(code, NAME_CHARS_MAX);
  // The number of a DOMException, such as an abort reason, only repeats its name.
  return typeof code === 'number' && field(value, Symbol.toStringTag) !== 'DOMException' ? `code ${code}` : '';
}

function membersOf(value: unknown): { readonly shown: readonly unknown[]; readonly omitted: number } {
  try {
    // A `using` block throws this when both its body and its disposal have failed.
    if (field(value, 'name') === 'SuppressedError')
      return { shown: [field(value, 'suppressed'), field(value, 'error')], omitted: 0 };
    const list: unknown = Array.isArray(value) ? value : field(value, 'errors');
    if (Array.isArray(list)) return { shown: list.slice(0, MEMBERS_MAX), omitted: list.length - MEMBERS_MAX };
  } catch {
    // A list that cannot be read is left out.
  }
  return { shown: [], omitted: 0 };
}

function messageOf(value: unknown): string {
  try {
    if (typeof value === 'string' || typeof value === 'symbol') return String(value);
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return describeValue(value);
    if (Array.isArray(value)) return value.length === 0 ? '[]' : '';
    const { message } = value as { readonly message?: unknown };
    if (typeof message === 'string') return message;
    const text = 'toString' in value && message === undefined ? String(value) : '[object ';
    return text.startsWith('[object ') ? fieldsOf(value) : text;
  } catch {
    return UNPRINTABLE;
  }
}

/** Text is left out, because an object such as a request's options can contain a password. */
function fieldsOf(value: object): string {
  const describe = (one: unknown): string => (typeof one === 'string' ? 'text' : describeValue(one));
  const names = Object.keys(value);
  const shown = names.slice(0, FIELDS_MAX).map((name) => `${name}: ${describe(field(value, name))}`);
  return names.length === 0 ? '{}' : `{ ${shown.join(', ')}${names.length > FIELDS_MAX ? ', …' : ''} }`;
}

/** Short parts stay whole, and the others share the remaining length equally. */
function joined(parts: readonly Part[], charsMax: number): string {
  let left = charsMax - parts.reduce((sum, { separator }) => sum + separator.length, 0);
  for (const [at, part] of parts.toSorted((a, b) => a.text.length - b.text.length).entries()) {
    part.text = shortened(part.text, Math.max(1, Math.floor(left / (parts.length - at))));
    left -= part.text.length;
  }
  return shortened(parts.map(({ separator, text }) => separator + text).join(''), charsMax);
}

/** `join` copies the characters, whereas a slice would keep the whole of a huge message in memory. */
function shortened(text: string, charsMax: number): string {
  if (text.length <= charsMax) return text;
  return [text.slice(0, charsMax - 1).replace(/[\ud800-\udbff]$/, ''), '…'].join('');
}
