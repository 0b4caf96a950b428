/** Converts the body of a JSON gateway request to protobuf messages. */
import { METHODS, type Methods } from '../../../gen/etcd-messages.ts';
import { encodeMessage } from '../../../wire/etcd/message-codec.ts';
import { EtcdError } from '../etcd-error.ts';
import { jsonToMessage } from './json-codec.ts';
import { parseExactJson } from './json-numbers.ts';

export const TOO_LARGE_TEXT = 'etcdserver: request is too large';
/**
 * The maximum number of requests in a streaming call's body. It is limited because they are all decoded in a single
 * event loop turn.
 */
const MESSAGES_MAX = 10_000;

/**
 * Parses the body as a single request, or as one request per line for a client-streaming method. An empty body is
 * treated as an empty request. Throws an {@link EtcdError} if the body is invalid.
 */
export function parseBody(path: keyof Methods, body: string, requestBytesMax: number): Uint8Array[] {
  const { request, streams } = METHODS[path];
  const texts = streams.startsWith('client') ? splitMessages(body) : [body];
  const messages = texts.map((text) => encodeMessage(request, jsonToMessage(request, parseJson(text)) as never));
  if (messages.some(({ length }) => length > requestBytesMax)) throw new EtcdError('invalidArgument', TOO_LARGE_TEXT);
  return messages;
}

/** Splits a body into one message per line, unless it is a single value that spans several lines. */
function splitMessages(body: string): string[] {
  const lines: string[] = [];
  for (const [match] of body.matchAll(/\S[^\n]*/g)) {
    const line = match.trimEnd();
    if (!line.startsWith('{') || !line.endsWith('}')) return [body];
    if (lines.push(line) > MESSAGES_MAX)
      throw new EtcdError('invalidArgument', `${TOO_LARGE_TEXT}: a body may contain at most ${MESSAGES_MAX} requests`);
  }
  return lines.length > 1 ? lines : [body];
}

function parseJson(text: string): unknown {
  if (text.trim() === '') return {};
  try {
    return parseExactJson(text);
  } catch (error) {
    const message = (error as SyntaxError).message;
    throw new EtcdError('invalidArgument', message.startsWith('Unexpected end') ? 'unexpected EOF' : message);
  }
}
