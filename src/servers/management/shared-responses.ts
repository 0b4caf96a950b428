/** Lets many callers receive a message that is built and encoded only once. */
import type { NodeHandle } from '../../api/node-handle.ts';
import type { NodeView } from '../../model/node/node-view.ts';

/** The number of different requests to one method whose responses are kept. */
const REQUESTS_MAX = 16;
/** The ages in a shared message, such as the time since a member was last heard, are at most this much too low. */
export const AGES_VALID_MS = 50;

const encodings: WeakMap<object, { bytes?: Buffer }> = new WeakMap();
const PARTS: unique symbol = Symbol('parts');

/** Marks a message that is sent many times. It must not be modified afterwards. */
export function shared<Message extends object>(message: Message): Message {
  encodings.set(message, {});
  return message;
}

/** Adds one caller's fields to a shared message that does not have them. Only they have to be encoded. */
export function withOwnFields<Message extends object>(common: Message, own: Partial<Message>): Message {
  // The parts are not enumerable, so that a modified copy does not inherit them.
  return Object.defineProperty({ ...common, ...own }, PARTS, { value: [common, own] });
}

/** Encodes a message, or returns its earlier encoding if it is shared. */
export function encodeOnce(message: { readonly [PARTS]?: object[] }, encode: (message: object) => Buffer): Buffer {
  const parts = message[PARTS];
  if (parts !== undefined) return Buffer.concat(parts.map((part) => encodeOnce(part, encode)));
  const encoding = encodings.get(message);
  if (encoding === undefined) return encode(message);
  encoding.bytes ??= encode(message);
  return encoding.bytes;
}

interface Responses<Response> {
  /** The latest view that has these sources. The node reuses a view for a moment, which saves comparing them. */
  view: NodeView;
  readonly sources: readonly unknown[];
  readonly validUntil: number;
  readonly byRequest: Map<string, Response>;
}

/** The responses of one method, which are reused until the parts of the view that they are built from change. */
export class SharedResponses<Response extends object> {
  readonly #sourcesOf: (view: NodeView) => readonly unknown[];
  readonly #validMs: number;
  readonly #ofNode: WeakMap<NodeHandle, Responses<Response>> = new WeakMap();

  /** The sources are compared by identity. A response must not depend on its caller. */
  constructor(sourcesOf: (view: NodeView) => readonly unknown[], validMs: number = Number.POSITIVE_INFINITY) {
    this.#sourcesOf = sourcesOf;
    this.#validMs = validMs;
  }

  get(handle: NodeHandle, request: unknown, build: (view: NodeView) => Response): Response {
    const view = handle.view();
    const { byRequest } = this.#current(handle, view);
    const key = JSON.stringify(request);
    const response = byRequest.get(key) ?? shared(build(view));
    if (byRequest.size < REQUESTS_MAX) byRequest.set(key, response);
    return response;
  }

  #current(handle: NodeHandle, view: NodeView): Responses<Response> {
    const now = handle.now();
    const kept = this.#ofNode.get(handle);
    const isValid = kept !== undefined && now < kept.validUntil;
    if (isValid && kept.view === view) return kept;
    const sources = this.#sourcesOf(view);
    if (isValid && kept.sources.every((source, at) => source === sources[at])) return Object.assign(kept, { view });
    const responses = { view, sources, validUntil: now + this.#validMs, byRequest: new Map() };
    this.#ofNode.set(handle, responses);
    return responses;
  }
}
