/** Finds TCP connections whose sent data has not been acknowledged. Node.js does not expose `TCP_USER_TIMEOUT`. */
import { readFile } from 'node:fs/promises';
import { SocketAddress } from 'node:net';
import { endianness } from 'node:os';

/** An established connection with a non-empty send queue, up to the column that counts its retransmissions. */
const ROW = /^ *\d+: \w+:(\w{4}) (\w{8}|\w{32}):(\w{4}) 01 (?!0{8})\w+:\w+ \w+:\w+ (\w+)/gm;

export interface ConnectionAddress {
  readonly localPort?: number | undefined;
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
}

export function connectionKey({ localPort, remoteAddress, remotePort }: ConnectionAddress): string {
  return `${localPort} ${remoteAddress} ${remotePort}`;
}

/** Returns the number of consecutive retransmissions by {@link connectionKey}. It is empty except on Linux. */
export async function readRetransmissions(): Promise<ReadonlyMap<string, number>> {
  const tables = ['tcp', 'tcp6'].map((name) => readFile(`/proc/net/${name}`, 'latin1').catch(() => ''));
  return parseRetransmissions((await Promise.all(tables)).join(''));
}

export function parseRetransmissions(table: string): ReadonlyMap<string, number> {
  const hex = (digits = ''): number => Number.parseInt(digits, 16);
  return new Map(
    [...table.matchAll(ROW)].map(([, localPort, address = '', remotePort, count]) => [
      connectionKey({ localPort: hex(localPort), remoteAddress: parseAddress(address), remotePort: hex(remotePort) }),
      hex(count),
    ]),
  );
}

/** The kernel prints an address as 32-bit words in the machine's byte order. */
function parseAddress(digits: string): string {
  const bytes = Buffer.from(digits, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  if (bytes.length === 4) return bytes.join('.');
  return new SocketAddress({ family: 'ipv6', address: bytes.toString('hex').replace(/.{4}(?!$)/g, '$&:') }).address;
}
