/**
 * A session with one Serf agent RPC client. Its requests are handled in order, one at a time. A malformed or incomplete
 * request closes the connection. See serf-wire.md 20.2 to 20.5.
 */
import { hash, timingSafeEqual } from 'node:crypto';
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { EMPTY_BYTES } from '../../base/bytes.ts';
import { JobQueues } from '../../io/pacing/job-queues.ts';
import { encodeRpcResponse } from '../../wire/serf/rpc-response.ts';
import { readRpcRequest, RPC_REQUEST_BYTES_MAX, type RpcRequest } from '../../wire/serf/rpc-request.ts';
import { type CommandResult, executeCommand } from './commands.ts';
import { RPC_ERRORS } from './errors.ts';
import { ClientWriter } from './outlet.ts';
import { OpenStreams } from './open-streams.ts';
import type { RpcHost } from './rpc-host.ts';
import { contained } from '../../model/node/contained-failures.ts';

/** The timeout for the handshake and authentication, and for receiving a complete request. */
const REQUEST_TIMEOUT_MS = 10_000;
/** The maximum size of a request before authentication. */
const UNAUTHENTICATED_BYTES_MAX = 4_096;
/**
 * The maximum number of chunks per request. It is limited because an incomplete request is reparsed for every chunk. A
 * normal client needs only a few.
 */
const PIECES_MAX = 1_024;
const WRONG_KEYS_MAX = 8;
/** The timeout for a client to read its responses. */
const DRAIN_TIMEOUT_MS = 30_000;
const DRAIN_CHECK_MS = 50;
const REQUESTS: JobQueues = new JobQueues();

export class Session {
  readonly #socket: Socket;
  readonly #host: RpcHost;
  readonly #outlet: ClientWriter;
  readonly streams: OpenStreams;
  #unread: Uint8Array = EMPTY_BYTES;
  #pieces = 0;
  #timer: NodeJS.Timeout | undefined;
  #isBusy = false;
  #hasHandshake = false;
  #isAuthenticated: boolean;
  #wrongKeys = 0;
  /** Whether the last response has been sent. Further requests are ignored. */
  #isOver = false;
  /** The sequence number of a pending `leave` request, which gets its response once the node has left. */
  #leaveSeq: number | undefined;

  constructor(socket: Socket, host: RpcHost) {
    this.#socket = socket;
    this.#host = host;
    this.#isAuthenticated = host.authKey === undefined;
    this.#outlet = new ClientWriter(socket, () => host.counts.onLost());
    this.streams = new OpenStreams(this.#outlet, host);
    this.#timer = setTimeout(() => this.#disconnect('timeout'), REQUEST_TIMEOUT_MS);
    socket.on('data', (chunk: Uint8Array) => this.#onData(chunk));
    // The client is gone, so there is nothing more to send.
    socket.on('error', () => socket.destroy());
    socket.on('end', () => socket.end());
    socket.once(
      'close',
      contained(host.reportFailure, 'closing a Serf RPC connection', () => this.#onClose()),
    );
  }

  /** Responds to a pending `leave` request and closes the connection. It is called when the node has stopped. */
  finish(): void {
    if (this.#leaveSeq !== undefined) this.#outlet.respond(encodeRpcResponse(this.#leaveSeq, ''));
    this.#leaveSeq = undefined;
    this.#hangUp();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #onClose(): void {
    clearTimeout(this.#timer);
    this.streams.close();
    this.#outlet.close();
    this.#unread = EMPTY_BYTES;
  }

  #onData(chunk: Uint8Array): void {
    // Requests after `leave` are ignored.
    if (this.#isOver || this.#leaveSeq !== undefined) return;
    this.#unread = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk]);
    this.#pieces += 1;
    if (this.#isBusy) {
      // Apply backpressure, so that pipelined requests beyond the limit stay in the client's buffers.
      if (this.#unread.length > RPC_REQUEST_BYTES_MAX) this.#socket.pause();
      return;
    }
    this.#work().catch((error: unknown) => {
      this.#host.reportFailure(error, 'a Serf RPC request');
      this.#socket.destroy();
    });
  }

  async #work(): Promise<void> {
    this.#isBusy = true;
    while (!this.#socket.destroyed && !this.#isOver && this.#leaveSeq === undefined) {
      const request = this.#next();
      if (request === undefined) break;
      await REQUESTS.turn(this);
      await this.#serve(request);
      if (!(await this.#waitUntilDrained())) return this.#disconnect('clogged');
    }
    this.#isBusy = false;
    this.#socket.resume();
  }

  /** Returns the next complete request, or undefined if there is none. */
  #next(): RpcRequest | undefined {
    const isUnauthenticated = !this.#hasHandshake || !this.#isAuthenticated;
    if (this.#unread.length === 0) {
      if (!isUnauthenticated) clearTimeout(this.#timer);
      return undefined;
    }
    const reading = readRpcRequest(
      isUnauthenticated ? this.#unread.subarray(0, UNAUTHENTICATED_BYTES_MAX) : this.#unread,
    );
    switch (reading.kind) {
      case 'request':
        this.#unread = this.#unread.subarray(reading.size);
        this.#pieces = 0;
        if (!isUnauthenticated) clearTimeout(this.#timer);
        return reading.request;
      case 'incomplete': {
        const bytesMax = isUnauthenticated ? UNAUTHENTICATED_BYTES_MAX : RPC_REQUEST_BYTES_MAX;
        if (this.#unread.length >= bytesMax || this.#pieces > PIECES_MAX) this.#disconnect('malformed');
        else if (!isUnauthenticated && this.#pieces <= 1) this.#arm();
        return undefined;
      }
      case 'unknownCommand':
        this.#refuseUnknown(reading.seq, reading.command);
        return undefined;
      case 'malformed':
        this.#disconnect('malformed');
        return undefined;
    }
  }

  #arm(): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#disconnect('timeout'), REQUEST_TIMEOUT_MS);
  }

  async #serve(request: RpcRequest): Promise<void> {
    this.#host.counts.onRequest();
    const response = this.#admit(request) ?? (await executeCommand(request, this.#host, this.streams));
    if (this.#socket.destroyed) return;
    if (response === 'malformed') return this.#disconnect('malformed');
    if (response.isHeld === true) {
      this.#leaveSeq = request.seq;
      return;
    }
    if (response.error !== '') this.#host.log.note('DEBUG', 'agent.ipc', `${request.command}: ${response.error}`);
    this.#outlet.respond(encodeRpcResponse(request.seq, response.error, response.body));
    response.after?.();
    if (response.isLast === true) this.#hangUp();
  }

  /**
   * Handles the handshake and authentication, and rejects other requests until both are done. Returns undefined to let
   * the request through.
   */
  #admit(request: RpcRequest): CommandResult | undefined {
    if (request.command === 'handshake') {
      if (request.body.Version !== 1) return { error: RPC_ERRORS.unsupportedVersion };
      if (this.#hasHandshake) return { error: RPC_ERRORS.duplicateHandshake };
      this.#hasHandshake = true;
      return { error: '' };
    }
    if (!this.#hasHandshake) return { error: RPC_ERRORS.handshakeRequired, isLast: true };
    if (request.command === 'auth') return this.#authenticate(request.body.AuthKey);
    // This response never has a body, because Serf's client does not expect one here (serf-wire.md 20.2).
    if (!this.#isAuthenticated) return { error: RPC_ERRORS.authRequired };
    return undefined;
  }

  #authenticate(key: string): CommandResult {
    const digest = (text: string): Buffer => hash('sha256', text, 'buffer');
    if (timingSafeEqual(digest(key), digest(this.#host.authKey ?? ''))) {
      this.#isAuthenticated = true;
      return { error: '' };
    }
    this.#host.counts.onWrongKey();
    this.#host.log.note('WARN', 'agent.ipc', `invalid auth key from ${this.#socket.remoteAddress ?? 'a client'}`);
    this.#wrongKeys += 1;
    return { error: RPC_ERRORS.invalidAuthToken, isLast: this.#wrongKeys >= WRONG_KEYS_MAX };
  }

  #refuseUnknown(seq: number, command: string): void {
    this.#host.log.note('ERR', 'agent.ipc', `command ${JSON.stringify(command.slice(0, 64))} not recognized`);
    const error = this.#hasHandshake ? RPC_ERRORS.unsupportedCommand : RPC_ERRORS.handshakeRequired;
    this.#host.counts.onCut('unknownCommand');
    this.#outlet.respond(encodeRpcResponse(seq, error));
    this.#hangUp();
  }

  /**
   * Sends the pending responses and closes the connection. A client that keeps its side open is disconnected after a
   * timeout.
   */
  #hangUp(): void {
    this.#isOver = true;
    this.#unread = EMPTY_BYTES;
    this.#arm();
    this.#socket.end();
  }

  /** Waits until the client has read most of its responses. Resolves with false on timeout. */
  async #waitUntilDrained(): Promise<boolean> {
    for (let waited = 0; this.#outlet.isBackedUp && !this.#socket.destroyed; waited += DRAIN_CHECK_MS) {
      if (waited >= DRAIN_TIMEOUT_MS) return false;
      await sleep(DRAIN_CHECK_MS);
    }
    return true;
  }

  #disconnect(reason: 'malformed' | 'timeout' | 'clogged'): void {
    if (this.#socket.destroyed) return;
    this.#host.counts.onCut(reason);
    this.#socket.destroy();
  }
}
