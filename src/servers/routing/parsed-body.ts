/**
 * Re-encodes a body that a parser such as `express.json()` has already read, so that the same parser on the owner
 * produces the same value.
 */
import type { IncomingMessage } from 'node:http';
import { RouteError } from '../../api/routing/route-error.ts';

export interface EncodedBody {
  /** The uncompressed body. */
  readonly bytes: Uint8Array;
  readonly contentType: string | undefined;
}

const JSON_TYPE = /^[^;]*[/+]json\s*(?:;|$)/i;
const FORM_TYPE = /^application\/x-www-form-urlencoded\s*(?:;|$)/i;

/**
 * Encodes the parsed body of a request.
 *
 * @throws {RouteError} if the body cannot be reconstructed from the request.
 */
export function encodeParsedBody(request: IncomingMessage): EncodedBody {
  const { body, rawBody } = request as { readonly body?: unknown; readonly rawBody?: unknown };
  const type = request.headers['content-type'];
  // NestJS, and applications that verify signatures, keep the exact bytes in `rawBody`.
  const bytes = [rawBody, body].find((value) => value instanceof Uint8Array);
  if (request.readableEnded && bytes !== undefined) return { bytes, contentType: type };
  const text = request.readableEnded ? encodeText(request, body, type ?? '') : undefined;
  if (text === undefined) {
    const message = 'the body was read before the router got the request; put the router before the body parser';
    throw new RouteError('not-forwardable', message);
  }
  return { bytes: Buffer.from(text), contentType: type?.replace(/(;\s*charset=)(?!"?utf-8)[^;]*/i, '$1utf-8') };
}

function encodeText({ headers }: IncomingMessage, body: unknown, type: string): string | undefined {
  if (body === undefined) return undefined;
  if (typeof body === 'string') {
    // Determine the parser from the length. A text parser preserves the length, whereas a JSON parser that accepts a
    // bare string removes its quotes.
    const length = headers['content-encoding'] === undefined ? Number(headers['content-length']) : Number.NaN;
    return JSON_TYPE.test(type) && length >= Buffer.byteLength(body) + 2 ? JSON.stringify(body) : body;
  }
  if (JSON_TYPE.test(type)) return JSON.stringify(body);
  if (!FORM_TYPE.test(type) || typeof body !== 'object' || body === null) return undefined;
  return new URLSearchParams(Object.entries(body).flatMap(([name, value]) => formFields(name, value))).toString();
}

/**
 * Writes nested values in the bracket notation that the extended parser reads. The parser has already limited their
 * depth.
 */
function formFields(name: string, value: unknown): [string, string][] {
  if (typeof value !== 'object' || value === null) return [[name, String(value)]];
  const isRepeated = Array.isArray(value) && value.length > 1 && value.every((item) => typeof item === 'string');
  return Object.entries(value).flatMap(([key, item]) => formFields(isRepeated ? name : `${name}[${key}]`, item));
}
