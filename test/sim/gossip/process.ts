/** One process on the gossip network, with its stream IDs and the socket data that is buffered while it is paused. */
import type { Machine } from '../../../src/base/machine.ts';
import type { Endpoint } from '../../../src/model/endpoint.ts';
import type { StreamId } from '../../../src/model/ids.ts';
import type { SwimEffect, SwimInput } from '../../../src/core/swim/messages.ts';

/** The inputs that the network produces. Swim and Serf both accept them. */
export type NetworkInput = Extract<SwimInput, { readonly kind: 'datagram' | `stream${string}` | 'portTried' }>;
export type NetworkEffect = Exclude<SwimEffect, { readonly kind: 'reply' }>;

export class GossipProcess<Input = unknown, Effect = unknown> {
  readonly core: Machine<Input | NetworkInput, Effect>;
  readonly address: Endpoint;
  isUp = true;
  /** The time at which the process exited. */
  endedAt: number = Number.POSITIVE_INFINITY;
  isPaused = false;
  isClogged = false;
  #nextAccepted = 1;
  #waiting: (Input | NetworkInput)[] = [];
  #waitingBytes = 0;
  #heldBack: NetworkEffect[] = [];

  constructor(core: Machine<Input | NetworkInput, Effect>, address: Endpoint) {
    this.core = core;
    this.address = address;
  }

  nextAccepted(): StreamId {
    const id = this.#nextAccepted as StreamId;
    this.#nextAccepted += 2;
    return id;
  }

  wait(input: Input | NetworkInput, bytes: number, bytesMax: number): void {
    if (this.#waitingBytes + bytes > bytesMax) return;
    this.#waitingBytes += bytes;
    this.#waiting.push(input);
  }

  holdBack(effect: NetworkEffect): void {
    this.#heldBack.push(effect);
  }

  takeHeldBack(): NetworkEffect[] {
    const heldBack = this.#heldBack;
    this.#heldBack = [];
    return heldBack;
  }

  takeWaiting(): (Input | NetworkInput)[] {
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#waitingBytes = 0;
    return waiting;
  }
}
