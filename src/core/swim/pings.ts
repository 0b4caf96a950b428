/** Encodes the pings with which this node probes a member. */
import { parseIpAddress } from '../../wire/memberlist/address.ts';
import {
  encodeIndirectPing,
  encodePing,
  type IndirectPing,
  type SourceFields,
} from '../../wire/memberlist/messages.ts';
import type { SwimConfig } from './config.ts';
import type { Row } from './member-table.ts';

/** Peers send nacks if their maximum memberlist version is at least this high (serf-wire.md 3.1). */
const NACK_VERSION = 4;

/** Returns the sender fields for this node's pings. */
export function sourceFields(config: SwimConfig): SourceFields {
  const { advertise, name } = config;
  return { sourceAddress: parseIpAddress(advertise.host), sourcePort: advertise.port, sourceNode: name };
}

export function supportsNacks(row: Row): boolean {
  return (row.versions[1] ?? 0) >= NACK_VERSION;
}

export function pingFor(target: Row, sequence: number, config: SwimConfig): Uint8Array {
  return encodePing({ kind: 'ping', node: target.name, sequence, ...sourceFields(config) });
}

export function indirectPingFor(
  { name: node, addressBytes: target, port }: Row,
  sequence: number,
  config: SwimConfig,
  flags: Pick<IndirectPing, 'nack' | 'isRefused'>,
): Uint8Array {
  return encodeIndirectPing({ kind: 'indirectPing', node, sequence, target, port, ...sourceFields(config), ...flags });
}
