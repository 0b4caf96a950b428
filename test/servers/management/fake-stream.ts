/** The server's end of a streaming call, whose client reads only when the test says so. */
import { Duplex } from 'node:stream';
import { Metadata, type StatusObject, status } from '@grpc/grpc-js';
import { OPEN_ACCESS } from '../../../src/api/access/access-control.ts';
import { CallCounts } from '../../../src/servers/management/call-counts.ts';
import { MapHistory } from '../../../src/servers/management/map-history.ts';
import type { HandlerContext } from '../../../src/servers/management/rpc.ts';
import { StreamRegistry } from '../../../src/servers/management/stream-registry.ts';
import { recordFailures } from '../../fake-failures.ts';
import { FakeNodeHandle, fakeView } from '../../fake-node-handle.ts';

export type Message = Record<string, unknown>;

export class FakeStream extends Duplex {
  readonly request: object;
  readonly metadata: Metadata = new Metadata();
  readonly sent: Message[] = [];
  /** The error statuses, in the form `STATUS: text`. */
  readonly errors: string[] = [];
  #isReading = true;
  #onRead: (() => void) | undefined;

  constructor(request: object = {}) {
    super({ objectMode: true, autoDestroy: false, writableHighWaterMark: 1 });
    this.request = request;
    this.on('error', (error) => {
      const { code, details } = error as unknown as StatusObject;
      this.errors.push(`${status[code]}: ${details}`);
    });
  }

  getPeer(): string {
    return '127.0.0.1:5';
  }

  setReading(isReading: boolean): void {
    this.#isReading = isReading;
    if (isReading) this.#onRead?.();
    this.#onRead = undefined;
  }

  override _read(): void {}

  override _write(message: Message, _encoding: string, onRead: () => void): void {
    this.sent.push(message);
    if (this.#isReading) onRead();
    else this.#onRead = onRead;
  }
}

export interface StreamNode {
  readonly handle: FakeNodeHandle;
  readonly context: HandlerContext;
  /** It has room for one stream. */
  readonly streams: StreamRegistry;
  /** Returns the completed calls, in the form `COUNT STATUS`. */
  readonly counted: () => string[];
  /** Returns the operations that have reported an internal error. */
  readonly failed: () => string[];
}

/** Returns what a streaming method needs from its node. */
export function streamNode(overrides: Partial<HandlerContext> = {}): StreamNode {
  const handle = new FakeNodeHandle(fakeView({ id: 'n1', leader: 'n1' }));
  const counts = new CallCounts();
  const { report: reportFailure, reported } = recordFailures();
  const context = { handle, counts, reportFailure, access: OPEN_ACCESS, maps: new MapHistory(handle), ...overrides };
  return {
    handle,
    context: context as HandlerContext,
    streams: new StreamRegistry(1),
    counted: () => counts.rows().map(({ code, count }) => `${count} ${code}`),
    failed: () => reported.map(({ operation }) => operation),
  };
}
