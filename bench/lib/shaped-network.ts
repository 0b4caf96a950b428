/**
 * Hosts in their own network namespaces, connected by links with limited bandwidth, delay and loss. The benchmark's own
 * namespace is the router. Its own traffic to the hosts is not shaped.
 */
import { execFileSync, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { isOwnNetwork } from './own-network.ts';
import { Program, scratch } from './program.ts';

const SOURCE: string = fileURLToPath(new URL('../../../bench/lib/link-shaper.c', import.meta.url));
const ROUTER = '10.93.0.254';
/** The capacity of each link's queue. It is longer than an election timeout, as in many home routers and VPNs. */
const QUEUE_MS = 500;

export interface LinkShape {
  /** Each host's bandwidth in each direction, or 0 for no limit. */
  readonly mbit?: number;
  /** The round-trip time between any two hosts. */
  readonly rttMs?: number;
  /** The maximum deviation of a packet's one-way delay. */
  readonly jitterMs?: number;
  /** The share of packets that are lost in each direction. */
  readonly lossPercent?: number;
}

export interface Host {
  readonly address: string;
  /** The command prefix that runs a program on this host. */
  readonly launcher: readonly string[];
  /** Returns the number of bytes that the host has received, including packet headers. */
  receivedBytes(): number;
}

export class ShapedNetwork implements Disposable {
  readonly #settings: Writable;
  readonly #congestion: string;
  #count = 0;

  /** `congestion` is the hosts' TCP congestion control algorithm, or an empty string for the machine's default. */
  constructor(congestion: string) {
    if (!isOwnNetwork) throw new Error('a shaped network requires root');
    this.#congestion = congestion;
    const shaper = join(scratch, 'link-shaper');
    execFileSync('gcc', ['-O2', '-o', shaper, SOURCE]);
    run(`sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0
      ip address add ${ROUTER}/32 dev lo
      ip tuntap add dev shaper mode tun
      ip link set dev shaper txqueuelen 20000 up
      ip route add default dev shaper table 100`);
    this.#settings = spawn(shaper, { stdio: ['pipe', 'ignore', 'inherit'] }).stdin;
  }

  shape({ mbit = 0, rttMs = 0, jitterMs = 0, lossPercent = 0 }: LinkShape): void {
    this.#settings.write(`${mbit} ${QUEUE_MS} ${rttMs / 2} ${jitterMs} ${lossPercent}\n`);
  }

  /** Adds a host, which exists until `killAll` is called. */
  async addHost(): Promise<Host> {
    this.#count += 1;
    const address = `10.93.0.${this.#count}`;
    const port = `port${this.#count}`;
    const pid = await new Promise<number>((resolve) => {
      const holder: Program = new Program(['unshare', '--net', 'sh', '-c', 'echo; exec sleep 1d'], () =>
        resolve(holder.pid),
      );
    });
    const launcher = ['nsenter', `--net=/proc/${pid}/ns/net`];
    const inside = launcher.join(' ');
    run(`ip link add name ${port} type veth peer name eth0 netns ${pid}
      ip link set dev ${port} up
      ip route add ${address}/32 dev ${port} src ${ROUTER}
      ip rule add iif ${port} table 100
      ${inside} ip link set dev lo up
      ${inside} ip link set dev eth0 up
      ${inside} ip address add ${address}/32 dev eth0
      ${inside} ip route add default via ${ROUTER} dev eth0 onlink
      ${inside} sysctl -qw net.ipv4.tcp_no_metrics_save=1`);
    if (this.#congestion !== '') run(`${inside} sysctl -qw net.ipv4.tcp_congestion_control=${this.#congestion}`);
    const receivedBytes = (): number =>
      Number(/eth0: *(\d+)/.exec(readFileSync(`/proc/${pid}/net/dev`, 'latin1'))?.[1]);
    return { address, launcher, receivedBytes };
  }

  [Symbol.dispose](): void {
    this.#settings.end();
  }
}

function run(script: string): void {
  execFileSync('sh', ['-ec', script]);
}
