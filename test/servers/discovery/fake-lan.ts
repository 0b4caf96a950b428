/**
 * One machine's interfaces, UDP sockets and timers, simulated for the duration of a test. The test plays the other
 * hosts, and no packet reaches a real network.
 */
import dgram from 'node:dgram';
import { EventEmitter } from 'node:events';
import fs from 'node:fs';
import { createRequire, syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import type { TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

export interface WireRecord {
  readonly type: string;
  readonly name: string;
  readonly ttl?: number;
  readonly class?: string;
  readonly flush?: boolean;
  readonly data?: unknown;
}

export interface Packet {
  readonly type: 'query' | 'response';
  readonly id?: number;
  readonly flags?: number;
  readonly questions?: readonly WireRecord[];
  readonly answers?: readonly WireRecord[];
  readonly additionals?: readonly WireRecord[];
}

export interface SentPacket extends Required<Packet> {
  readonly at: number;
  /** The interface's name. */
  readonly on: string;
  /** The destination, as `address:port`. */
  readonly to: string;
  readonly bytes: Buffer;
}

/** The codec that multicast-dns uses. */
const codec = createRequire(createRequire(import.meta.url).resolve('multicast-dns'))('dns-packet') as {
  encode(packet: Packet): Buffer;
  decode(bytes: Buffer): Required<Packet>;
};
const GROUPS: readonly string[] = ['224.0.0.251', 'ff02::fb'];
const RANDOM_PORT = 40_000;

export class FakeLan {
  now = 0;
  /** The addresses of each interface, in CIDR notation. */
  readonly interfaces: Record<string, readonly string[]>;
  readonly sockets: Set<FakeSocket> = new Set();
  sent: SentPacket[] = [];
  /** Whether a firewall drops all incoming packets. */
  isFirewalled = false;
  /** Whether another program uses the mDNS port exclusively. */
  isPortTaken = false;
  /** The error with which the system refuses to list the interfaces. */
  listingError: string | undefined;
  /** The error with which the system refuses to join a multicast group. */
  membershipError: string | undefined;
  /** The contents of the files in `/proc/net`, keyed by path. */
  readonly kernelFiles: Record<string, string> = {};
  readonly timers: Set<{ readonly at: number; readonly run: () => void }> = new Set();

  constructor(test: TestContext, interfaces: Record<string, readonly string[]>) {
    this.interfaces = { lo: ['127.0.0.1/8'], ...interfaces };
    // The mocks of node:test record a stack trace for each call, which is too slow for a clock.
    const replace = (owner: object, name: string, fake: unknown): void => {
      const real: unknown = Reflect.get(owner, name);
      Reflect.set(owner, name, fake);
      syncBuiltinESMExports();
      test.after(() => {
        Reflect.set(owner, name, real);
        syncBuiltinESMExports();
      });
    };
    const { readFileSync } = fs;
    replace(fs, 'readFileSync', (path: string, encoding: 'utf8') =>
      String(path).startsWith('/proc/net/') ? (this.kernelFiles[path] ?? '') : readFileSync(path, encoding),
    );
    replace(os, 'networkInterfaces', () => this.#listInterfaces());
    replace(dgram, 'createSocket', ({ type }: { type: string }) => new FakeSocket(this, type === 'udp6'));
    replace(performance, 'now', () => this.now);
    replace(globalThis, 'setTimeout', (run: () => void, ms: number) => {
      const timer = { at: this.now + Math.max(1, Math.ceil(ms)), run };
      this.timers.add(timer);
      return timer;
    });
    replace(globalThis, 'clearTimeout', (timer: never) => this.timers.delete(timer));
  }

  /** Advances time, and runs each timer together with everything that it causes. */
  async pass(ms: number): Promise<void> {
    const until = this.now + ms;
    for (;;) {
      for (let turn = 0; turn < 3; turn++) await nextTurn();
      const [timer] = [...this.timers].sort((a, b) => a.at - b.at);
      if (timer === undefined || timer.at > until) break;
      this.timers.delete(timer);
      this.now = timer.at;
      timer.run();
    }
    this.now = until;
  }

  /** Returns and forgets the packets that the machine has sent. With `type`, it returns only those of that type. */
  take(type?: Packet['type']): SentPacket[] {
    return this.sent.splice(0).filter((packet) => type === undefined || packet.type === type);
  }

  /**
   * Delivers a packet from another host. As on Linux, a multicast packet reaches every socket on the port if any of them
   * has joined the group on that interface.
   */
  receive(
    packet: Packet | Buffer,
    address: string,
    how: { on?: string; port?: number; isUnicast?: boolean } = {},
  ): void {
    const { on = 'eth0', port = 5353, isUnicast = false } = how;
    const bytes = Buffer.isBuffer(packet) ? packet : codec.encode(packet);
    const sockets = [...this.sockets].filter(({ isV6 }) => isV6 === address.includes(':'));
    if (this.isFirewalled || !(isUnicast || sockets.some(({ joined }) => joined.has(on)))) return;
    for (const socket of sockets)
      if (socket.port === 5353 && !(isUnicast && GROUPS.includes(socket.boundTo)))
        socket.emit('message', bytes, { address, port });
  }

  /** Delivers a response to the sockets that have a random port. */
  reply(packet: Packet, address: string): void {
    for (const socket of this.sockets)
      if (socket.port === RANDOM_PORT) socket.emit('message', codec.encode(packet), { address, port: 5353 });
  }

  /** Deletes and recreates an interface, which silently ends its group memberships. */
  recreate(name: string): void {
    for (const { joined } of this.sockets) joined.delete(name);
  }

  /** Returns the name of the interface that a socket option refers to. */
  nameOf(option: string): string {
    const has = ([name, list]: [string, readonly string[]]): boolean =>
      option === `::%${name}` || option === '::%1' || list.some((cidr) => cidr.startsWith(`${option}/`));
    const [name] = Object.entries(this.interfaces).reverse().find(has) ?? [];
    if (name === undefined) throw new Error('EADDRNOTAVAIL');
    return name;
  }

  #listInterfaces(): object {
    if (this.listingError !== undefined) throw new Error(this.listingError);
    const entry = (cidr: string): object => ({
      address: cidr.split('/')[0],
      cidr,
      family: cidr.includes(':') ? 'IPv6' : 'IPv4',
      internal: cidr.startsWith('127.'),
      mac: '02:00:00:00:00:01',
      scopeid: 1,
    });
    return Object.fromEntries(Object.entries(this.interfaces).map(([name, list]) => [name, list.map(entry)]));
  }
}

class FakeSocket extends EventEmitter {
  readonly isV6: boolean;
  /** The interfaces on which the socket has joined the group. */
  readonly joined: Set<string> = new Set();
  port = 0;
  boundTo = '';
  ttl = 1;
  readonly #lan: FakeLan;
  #on = '';
  #loopsBack = true;

  constructor(lan: FakeLan, isV6: boolean) {
    super();
    this.#lan = lan;
    this.isV6 = isV6;
    lan.sockets.add(this);
  }

  bind({ port, address = '' }: { port: number; address?: string }, onBound?: () => void): void {
    process.nextTick(() => {
      if (this.#lan.isPortTaken)
        return void this.emit('error', Object.assign(new Error('bind EADDRINUSE'), { code: 'EADDRINUSE' }));
      this.port = port;
      this.boundTo = address;
      this.emit('listening');
      onBound?.();
    });
  }

  address(): { port: number } {
    return { port: this.port };
  }

  addMembership(group: string, option: string): void {
    const name = this.#lan.nameOf(option);
    if (this.#lan.membershipError !== undefined) throw new Error(this.#lan.membershipError);
    if (this.port === 0 || group !== GROUPS[Number(this.isV6)]) throw new Error('EINVAL');
    if (this.joined.has(name)) throw new Error('EADDRINUSE');
    this.joined.add(name);
  }

  setMulticastInterface(option: string): void {
    this.#on = this.#lan.nameOf(option);
  }

  setMulticastTTL(ttl: number): void {
    this.ttl = ttl;
  }

  setMulticastLoopback(isOn: boolean): void {
    this.#loopsBack = isOn;
  }

  send(bytes: Buffer, _offset: number, _length: number, port: number, address: string, onSent: () => void): void {
    if (this.port === 0) {
      this.port = RANDOM_PORT;
      this.emit('listening');
    }
    const lan = this.#lan;
    const packet = codec.decode(bytes);
    lan.sent.push({ ...packet, at: lan.now, on: this.#on, to: `${address}:${port}`, bytes });
    const own = lan.interfaces[this.#on]?.find((cidr) => cidr.includes(':') === this.isV6)?.split('/')[0];
    // A query comes back empty. A node answers its own queries too, which would hide the answers that a test provokes.
    process.nextTick(() => {
      if (own !== undefined && this.#loopsBack && GROUPS.includes(address))
        lan.receive(packet.type === 'query' ? { type: 'query' } : bytes, own, { on: this.#on, port: this.port });
      onSent();
    });
  }

  close(onClosed?: () => void): void {
    this.#lan.sockets.delete(this);
    if (onClosed !== undefined) process.nextTick(onClosed);
  }
}
