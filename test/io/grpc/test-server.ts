/** A gRPC server on loopback, with one method of each kind. */
import { createServer as createHttpServer, type Server as HttpServer } from 'node:http';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import type { GrpcCall, GrpcMethod } from '../../../src/io/grpc/grpc-call.ts';
import { GrpcServer } from '../../../src/io/grpc/grpc-server.ts';
import type { GrpcLimits } from '../../../src/io/grpc/limits.ts';
import { NODE_CERTIFICATE, NODE_KEY } from '../../routing/server/certificates.ts';
import { failTest } from '../../fake-failures.ts';
import type { ReportFailure } from '../../../src/model/node/contained-failures.ts';

export const ECHO = '/test.Test/Echo';
/** A method that never responds. The outcome of each call is recorded in {@link TestServer.log}. */
export const HOLD = '/test.Test/Hold';
/** A method that responds with the total size of the client's messages in bytes. */
export const SUM = '/test.Test/Sum';
/** A method that responds with the requested number of 10,000-byte messages. */
export const POUR = '/test.Test/Pour';
/** A method that echoes each message. */
export const CHAT = '/test.Test/Chat';

export interface TestServerOptions {
  readonly limits?: Partial<GrpcLimits>;
  readonly methods?: readonly (readonly [string, GrpcMethod])[];
  readonly isTls?: boolean;
  readonly reportFailure?: ReportFailure;
}

export class TestServer implements AsyncDisposable {
  readonly log: string[] = [];
  readonly grpc: GrpcServer;
  readonly #net: Server;
  readonly #http: HttpServer;

  private constructor({ limits = {}, methods = [], isTls = false, reportFailure = failTest }: TestServerOptions) {
    this.#http = createHttpServer({ headersTimeout: 300, connectionsCheckingInterval: 50 }, (request, response) => {
      let size = 0;
      request.on('data', (bytes: Buffer) => (size += bytes.length));
      request.on('end', () => response.end(`${request.method} ${request.url} ${size}`));
    });
    const own: readonly (readonly [string, GrpcMethod])[] = [
      [ECHO, { kind: 'unary', handle: (call, request) => call.reply(request) }],
      [HOLD, { kind: 'unary', handle: (call) => this.#hold(call) }],
      [SUM, { kind: 'stream', open: sum }],
      [POUR, { kind: 'unary', handle: (call, request) => pour(call, Number(Buffer.from(request).toString())) }],
      [CHAT, { kind: 'stream', open: chat }],
    ];
    this.grpc = new GrpcServer({ methods: new Map([...own, ...methods]), http: this.#http, limits, reportFailure });
    const accept = (socket: Socket): void => this.grpc.accept(socket);
    const tls = { key: NODE_KEY, cert: NODE_CERTIFICATE, ALPNProtocols: ['http/1.1', 'h2'] };
    this.#net = isTls ? createTlsServer(tls, accept) : createServer({ noDelay: true }, accept);
  }

  static async start(options: TestServerOptions = {}): Promise<TestServer> {
    const server = new TestServer(options);
    await new Promise<void>((resolve) => server.#net.listen(0, '127.0.0.1', resolve));
    return server;
  }

  get address(): string {
    return `127.0.0.1:${(this.#net.address() as AddressInfo).port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#net.close();
    this.#http.closeAllConnections();
    await this.grpc.close(0);
  }

  #hold(call: GrpcCall): void {
    this.log.push('held');
    call.onCancel = () => this.log.push('cancelled');
  }
}

function sum(call: GrpcCall): void {
  let size = 0;
  call.onMessage = (message) => {
    size += message.length;
  };
  call.onEnd = () => call.reply(Buffer.from(String(size)));
}

/** Echoes each message in two parts, in the same way as watch responses are sent. */
function chat(call: GrpcCall): void {
  call.onMessage = (message) => {
    if (!call.send(message.subarray(2), message.subarray(0, 2))) call.pause();
  };
  call.onWritable = () => call.resume();
  call.onEnd = () => call.end();
}

function pour(call: GrpcCall, count: number): void {
  let left = count;
  const fill = (): void => {
    while (left > 0) {
      left -= 1;
      if (!call.send(Buffer.alloc(10_000, left))) return;
    }
    call.end();
  };
  call.onWritable = fill;
  fill();
}
