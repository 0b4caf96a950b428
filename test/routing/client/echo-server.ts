/**
 * A real grpc-js server on loopback that identifies itself in its responses. It can be killed and restarted on the same
 * port.
 */
import {
  type Client,
  type ClientOptions,
  credentials,
  makeClientConstructor,
  Metadata,
  type MethodDefinition,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type ServerWritableStream,
  type sendUnaryData,
  type ServiceDefinition,
  status,
} from '@grpc/grpc-js';

const asBytes = (text: string): Buffer => Buffer.from(text);
const asText = (bytes: Buffer): string => bytes.toString();

interface Shape {
  readonly request?: boolean;
  readonly response?: boolean;
}

function method(name: string, stream: Shape = {}): MethodDefinition<string, string> {
  return {
    path: `/test.Echo/${name}`,
    requestStream: stream.request === true,
    responseStream: stream.response === true,
    requestSerialize: asBytes,
    requestDeserialize: asText,
    responseSerialize: asBytes,
    responseDeserialize: asText,
  };
}

/** Requests and responses are strings. Every response starts with the server's name. */
export const ECHO: ServiceDefinition = {
  say: method('Say'),
  /** Responds after the number of milliseconds given in the request. */
  wait: method('Wait'),
  chat: method('Chat', { request: true, response: true }),
  /** Streams each letter of the request. */
  list: method('List', { response: true }),
};

/** The interface of an {@link ECHO} client, regardless of how it was generated. */
export interface EchoClient extends Client {
  say(text: string, metadata: Metadata, options: object, done: (error: Error | null, answer?: string) => void): unknown;
  wait(
    text: string,
    metadata: Metadata,
    options: object,
    done: (error: Error | null, answer?: string) => void,
  ): {
    cancel(): void;
  };
  chat(metadata: Metadata, options?: object): import('@grpc/grpc-js').ClientDuplexStream<string, string>;
  list(text: string, metadata: Metadata, options?: object): import('@grpc/grpc-js').ClientReadableStream<string>;
}

export function echoClient(target: string, options: ClientOptions): EchoClient {
  const Echo = makeClientConstructor(ECHO, 'Echo');
  return new Echo(target, credentials.createInsecure(), options) as unknown as EchoClient;
}

export class EchoServer implements AsyncDisposable {
  readonly name: string;
  /** The remote addresses of all connections that have carried a request. */
  readonly peers: Set<string> = new Set();
  /** The number of requests that reached a handler. */
  handled = 0;
  /** The metadata of the most recent request. */
  lastMetadata: Metadata | undefined;
  port = 0;
  /** Whether `wait` sends its headers before it waits. */
  headersFirst = false;
  /** Simulates a router. If it returns an error, the server sends that error instead of a response. */
  refuse: (metadata: Metadata, method: string) => { code: status; details: string; metadata: Metadata } | undefined =
    () => undefined;
  #server: Server | undefined;

  constructor(name: string) {
    this.name = name;
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  /** Starts the server, reusing its previous port if it has run before. */
  async start(): Promise<this> {
    const server = new Server();
    server.addService(ECHO, {
      say: (call: ServerUnaryCall<string, string>, done: sendUnaryData<string>) => {
        const refusal = this.#note(call, 'say');
        if (refusal === undefined) done(null, `${this.name}:${call.request}`);
        else done(refusal);
      },
      wait: (call: ServerUnaryCall<string, string>, done: sendUnaryData<string>) => {
        this.#note(call, 'wait');
        if (this.headersFirst) call.sendMetadata(new Metadata());
        const timer = setTimeout(() => done(null, `${this.name}:${call.request}`), Number(call.request));
        call.on('cancelled', () => clearTimeout(timer));
      },
      chat: (call: ServerDuplexStream<string, string>) => {
        const refusal = this.#note(call, 'chat');
        if (refusal !== undefined) return void call.emit('error', refusal);
        call.on('data', (text: string) => call.write(`${this.name}:${text}`));
        call.on('end', () => call.end());
      },
      list: (call: ServerWritableStream<string, string>) => {
        const refusal = this.#note(call, 'list');
        if (refusal !== undefined) return void call.emit('error', refusal);
        for (const letter of call.request) call.write(`${this.name}:${letter}`);
        call.end();
      },
    });
    this.port = await new Promise<number>((resolve, reject) => {
      server.bindAsync(this.address, ServerCredentials.createInsecure(), (error, port) =>
        error === null ? resolve(port) : reject(error),
      );
    });
    this.#server = server;
    return this;
  }

  /** Stops the server immediately, dropping its connections without notice. */
  kill(): void {
    this.#server?.forceShutdown();
    this.#server = undefined;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.kill();
  }

  #note(call: { getPeer(): string; readonly metadata: Metadata }, name: string): ReturnType<EchoServer['refuse']> {
    this.peers.add(call.getPeer());
    this.lastMetadata = call.metadata;
    const refusal = this.refuse(call.metadata, name);
    if (refusal === undefined) this.handled += 1;
    return refusal;
  }
}

export interface EchoResult {
  /** The name of the server that responded, or an empty string if the call failed. */
  readonly by: string;
  readonly text: string;
  readonly code: number;
  readonly details: string;
}

/** Makes one unary call. The promise never rejects. */
export function say(
  client: EchoClient,
  text: string,
  {
    metadata,
    timeoutMs = 5_000,
    waitForReady = false,
  }: { metadata: Metadata; timeoutMs?: number; waitForReady?: boolean },
): Promise<EchoResult> {
  metadata.setOptions({ ...metadata.getOptions(), waitForReady });
  const deadline = new Date(performance.timeOrigin + performance.now() + timeoutMs);
  return new Promise((resolve) => {
    client.say(text, metadata, { deadline }, (error, answer = '') => {
      const [by = '', ...rest] = answer.split(':');
      const { code = status.OK, details = '' } = (error ?? {}) as { code?: number; details?: string };
      resolve({ by, text: rest.join(':'), code, details });
    });
  });
}
