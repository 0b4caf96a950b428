/** Converts parsed option values back to the form in which users write them. */
import { type Endpoint, formatEndpoint } from '../model/endpoint.ts';
import { formatIpAddress } from '../wire/memberlist/address.ts';
import type { IpNetwork } from '../wire/memberlist/network.ts';

/** Converts a value for JSON output. Maps become objects, and other structured values become strings. */
export function printedValue(value: unknown): unknown {
  if (value instanceof Map) return Object.fromEntries(value);
  if (Array.isArray(value)) return value.map(printedValue);
  if (typeof value !== 'object' || value === null) return value;
  if ('text' in value) return value.text;
  if ('bits' in value) return `${formatIpAddress((value as IpNetwork).address)}/${String(value.bits)}`;
  if ('ms' in value) return `${String(value.ms)}ms`;
  return formatEndpoint(value as Endpoint);
}
