/** A node on a simulated LAN, and the packets that other hosts send to it. */
import type { TestContext } from 'node:test';
import type { Discovered } from '../../../src/api/node-handle.ts';
import { SeededRandom } from '../../../src/base/random.ts';
import { Discovery, type DiscoveryOptions } from '../../../src/servers/discovery/discovery.ts';
import { strandedText } from '../../../src/servers/discovery/other-networks.ts';
import { FakeLan, type Packet, type SentPacket, type WireRecord } from './fake-lan.ts';

export const TYPE = '_clusterfunk._udp.local';
export const ETH0 = { address: '10.0.0.5', name: 'eth0' };
export const ONE_LAN: { eth0: string[] } = { eth0: ['10.0.0.5/24'] };
export const TWO_LANS: Record<string, string[]> = { ...ONE_LAN, eth1: ['10.1.0.5/24'] };
export const DUAL_STACK: { eth0: string[] } = { eth0: ['10.0.0.5/24', 'fd00::5/64'] };
export const QUERY: Packet = { type: 'query', questions: [{ type: 'PTR', name: TYPE }] };
export const TRUNCATED = 0x200;
export const NO_DROPS = { garbled: 0, offLink: 0, wrongPort: 0, tooLarge: 0, tableFull: 0, tooMany: 0 };

export function pointer(label: string, ttl = 4500): WireRecord {
  return { type: 'PTR', name: TYPE, ttl, data: `${label}.${TYPE}` };
}

/** Returns another host's announcement of one endpoint. */
export function announcement(
  label: string,
  host: string,
  { port = 7946, ttl = 120 }: { port?: number; ttl?: number } = {},
): Packet {
  const target = `${label}.local`;
  const additionals = [
    { type: 'SRV', name: `${label}.${TYPE}`, ttl, flush: true, data: { target, port } },
    { type: host.includes(':') ? 'AAAA' : 'A', name: target, ttl, flush: true, data: host },
  ];
  return { type: 'response', answers: [pointer(label, ttl && 4500)], additionals };
}

export function offerOf(nodeId: string): Packet {
  return { type: 'query', questions: [{ type: 'TXT', name: `shop_move_${nodeId}.${TYPE}` }] };
}

export function questionsOf({ on, questions }: SentPacket): string {
  return `${on}: ${questions.map(({ type, name }) => `${type} ${name.replace(`.${TYPE}`, '')}`).join(', ')}`;
}

/** The node `me` of the cluster `shop`, with everything that it has reported. */
export class TestNode {
  readonly lan: FakeLan;
  readonly discovery: Discovery;
  readonly reports: Discovered[] = [];
  readonly log: string[] = [];

  constructor(t: TestContext, interfaces: Record<string, string[]> = ONE_LAN, options: Partial<DiscoveryOptions> = {}) {
    this.lan = new FakeLan(t, interfaces);
    const { address } = options.interface ?? ETH0;
    this.discovery = new Discovery({
      interface: ETH0,
      clusterName: 'shop',
      nodeId: 'me',
      random: new SeededRandom(1),
      onDiscovered: (report) => this.reports.push(report),
      onStranded: (node) => this.log.push(strandedText(node, address)),
      onNote: (text) => this.log.push(text),
      onWarning: (text) => this.log.push(text),
      reportFailure: (error) => this.log.push(String(error)),
      ...options,
    });
    this.discovery.announce({ serf: { host: address, port: 7946 } });
  }

  /** Starts the node, and lets `ms` pass. By default, that covers its first search and announcements. */
  async start(ms = 2_000): Promise<this> {
    await this.discovery.start();
    await this.lan.pass(ms);
    return this;
  }

  get gossip(): string[] {
    return (this.reports.at(-1)?.gossip ?? []).map(({ host, port }) => `${host} ${port}`);
  }

  /** Returns what the node sends in the next `ms`, after `act`. */
  async sends(type: Packet['type'], ms: number, act: () => unknown = () => undefined): Promise<SentPacket[]> {
    this.lan.take();
    await act();
    await this.lan.pass(ms);
    return this.lan.take(type);
  }
}
