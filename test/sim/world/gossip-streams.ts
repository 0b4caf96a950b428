/**
 * Simulates gossip's TCP streams as io/transport/tcp-streams.ts presents them. A stream is ordered in both directions,
 * and can be refused, reset or closed, or stay silent until it times out.
 */
import type { ClusterInput } from '../../../src/core/cluster/messages.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import type { StreamId } from '../../../src/model/ids.ts';
import type { Network, NetworkHost } from './network.ts';
import { OrderedStream } from './ordered-stream.ts';
import type { SimulatedProcess } from './process.ts';

const IDLE_MS = 10_000;
/** The times at which a connection request is sent and retransmitted. */
const SYN_AT_MS: readonly number[] = [0, 1_000, 3_000, 7_000];

interface End {
  readonly process: SimulatedProcess;
  readonly stream: StreamId;
  /** The stream that delivers data to this end. */
  way: OrderedStream | undefined;
  /** Whether this end receives nothing more, because it closed the stream or was notified of the close. */
  isOver: boolean;
  /** Whether this is an idle connection that is held open between two neighbors. */
  isHeld: boolean;
}

interface Pipe {
  readonly opener: End;
  acceptor: End | undefined;
}

export class GossipStreams {
  readonly #network: Network;
  readonly #host: NetworkHost;
  readonly #pipes: Map<SimulatedProcess, Map<StreamId, Pipe>> = new Map();

  constructor(network: Network, host: NetworkHost) {
    this.#network = network;
    this.#host = host;
  }

  /** Counts the process's streams that are open for an exchange, and those that are held open. */
  openOf(process: SimulatedProcess): { readonly exchanges: number; readonly held: number } {
    const pipes = this.#pipes.get(process) ?? new Map<StreamId, Pipe>();
    const held = [...pipes.keys()].filter((stream) => this.#endOf(process, stream)?.isHeld === true).length;
    return { exchanges: pipes.size - held, held };
  }

  hold(process: SimulatedProcess, stream: StreamId): void {
    const end = this.#endOf(process, stream);
    if (end !== undefined) end.isHeld = true;
  }

  open(process: SimulatedProcess, stream: StreamId, to: Endpoint): void {
    const pipe: Pipe = { opener: endOf(process, stream), acceptor: undefined };
    this.#register(process, stream, pipe);
    const start = this.#host.now;
    for (const [i, afterMs] of SYN_AT_MS.entries()) {
      if (i > 0 && this.#network.isWhole && this.#network.options.loss === 0) break;
      this.#host.at(start + afterMs + this.#network.delay(), () => this.#onSyn(pipe, to));
    }
    this.#host.at(start + IDLE_MS, () => {
      if (pipe.acceptor === undefined) this.#notify(pipe.opener, closed(stream, 'timed out'));
    });
  }

  send(process: SimulatedProcess, stream: StreamId, bytes: Uint8Array): void {
    const other = this.#otherEnd(process, stream);
    const copy = bytes.slice();
    if (other !== undefined)
      this.#transmit(process, other, () => ({ kind: 'streamBytes', stream: other.stream, bytes: copy }));
  }

  close(process: SimulatedProcess, stream: StreamId): void {
    const pipe = this.#pipes.get(process)?.get(stream);
    if (pipe === undefined) return;
    const own = this.#endOf(process, stream);
    const other = this.#otherEnd(process, stream);
    if (own !== undefined) own.isOver = true;
    this.#pipes.get(process)?.delete(stream);
    if (other !== undefined) this.#transmit(process, other, () => closed(other.stream, undefined));
  }

  /** Resets the process's open streams as its kernel would, unless the machine has lost power. */
  onCrash(process: SimulatedProcess, isSilent: boolean): void {
    const pipes = this.#pipes.get(process);
    this.#pipes.delete(process);
    for (const [stream, pipe] of pipes ?? []) {
      const other = pipe.opener.process === process && pipe.opener.stream === stream ? pipe.acceptor : pipe.opener;
      if (other === undefined) continue;
      if (isSilent)
        this.#host.at(this.#host.now + IDLE_MS, () => this.#notify(other, closed(other.stream, 'timed out')));
      else this.#transmit(process, other, () => closed(other.stream, 'reset'));
    }
  }

  #onSyn(pipe: Pipe, to: Endpoint): void {
    const { process, stream } = pipe.opener;
    if (pipe.acceptor !== undefined || pipe.opener.isOver || !process.isUp) return;
    const target = this.#network.listenerAt('streams', to);
    if (target === undefined) {
      this.#host.at(this.#host.now + this.#network.delay(), () => this.#notify(pipe.opener, closed(stream, 'refused')));
      return;
    }
    if (!target.isUp) return;
    const isCut =
      this.#network.isCut(process.machine, target.machine, 'gossip') ||
      this.#network.isCut(target.machine, process.machine, 'gossip');
    if (isCut || this.#network.isLost()) return;
    const accepted = target.nextAcceptedStream();
    pipe.acceptor = endOf(target, accepted);
    this.#register(target, accepted, pipe);
    const from = { host: (process.endpoints.get('gossip') as Endpoint).host, port: 40_000 };
    target.receive({ kind: 'streamAccepted', stream: accepted, from });
    this.#transmit(target, pipe.opener, () => ({ kind: 'streamOpened', stream }));
  }

  /** Delivers an input to the other end. If the path is cut for ten seconds, both ends time out. */
  #transmit(from: SimulatedProcess, to: End, input: () => ClusterInput): void {
    to.way ??= new OrderedStream(this.#host, {
      isCut: () => this.#network.isCut(from.machine, to.process.machine, 'gossip'),
      onStuck: () => this.#notify(to, closed(to.stream, 'timed out')),
      patienceMs: IDLE_MS,
    });
    to.way.carry(this.#network.segmentDelay(), () => this.#notify(to, input()));
  }

  #notify(end: End, input: ClusterInput): void {
    if (end.isOver || !end.process.isUp) return;
    if (input.kind === 'streamClosed') {
      end.isOver = true;
      this.#pipes.get(end.process)?.delete(end.stream);
    }
    end.process.receive(input);
  }

  #endOf(process: SimulatedProcess, stream: StreamId): End | undefined {
    const pipe = this.#pipes.get(process)?.get(stream);
    return pipe?.opener.process === process && pipe.opener.stream === stream ? pipe.opener : pipe?.acceptor;
  }

  #otherEnd(process: SimulatedProcess, stream: StreamId): End | undefined {
    const pipe = this.#pipes.get(process)?.get(stream);
    if (pipe === undefined) return undefined;
    return pipe.opener.process === process && pipe.opener.stream === stream ? pipe.acceptor : pipe.opener;
  }

  #register(process: SimulatedProcess, stream: StreamId, pipe: Pipe): void {
    const pipes = this.#pipes.get(process) ?? new Map<StreamId, Pipe>();
    pipes.set(stream, pipe);
    this.#pipes.set(process, pipes);
  }
}

function endOf(process: SimulatedProcess, stream: StreamId): End {
  return { process, stream, way: undefined, isOver: false, isHeld: false };
}

function closed(stream: StreamId, error: string | undefined): ClusterInput {
  return { kind: 'streamClosed', stream, error };
}
