/** Reads keys from the store through the node. */
import type { KeysMessage } from '../view/keys.ts';
import { callNode, fetchFromNode, decodeBase64Text } from './calls.ts';

export function keysUnder(prefix: string, limit: number): Promise<KeysMessage> {
  return fetchFromNode(`console/keys?under=${encodeURIComponent(prefix)}&limit=${limit}`);
}

interface RangeAnswer {
  readonly kvs: readonly { readonly value: string }[];
}

/**
 * Reads a value from the node's local state, which is fast but may be slightly stale. Returns undefined if the key does
 * not exist.
 */
export async function fetchValue(key: string): Promise<string | undefined> {
  const bytes = btoa(String.fromCharCode(...new TextEncoder().encode(key)));
  const { kvs } = await callNode<RangeAnswer>('funk.v1.Kv/Range', { key: bytes, limit: 1, stale: true });
  const value = kvs[0]?.value;
  return value === undefined ? undefined : (decodeBase64Text(value) ?? `${value} (base64)`);
}
