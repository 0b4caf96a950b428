/**
 * Selects nodes by tag wherever a shard rule accepts a node ID. Examples are `disk=ssd`, `disk!=ssd` and, for standbys
 * only, `standby:zone!=c`. In the log, a selector is encoded as a node ID that does not belong to any node.
 */
import { decodeBase64, encodeBase64 } from '../../base/base64.ts';
import { utf8 } from '../../base/bytes.ts';
import { isNodeId, type NodeId } from '../ids.ts';

const PREFIX = '_tag.';
const FORM = /^(standby:)?([^=!:]+)(!?=)(.*)$/s;
/** This is enough for any Kubernetes label, which has a name of up to 317 bytes and a value of up to 63. */
export const SELECTOR_BYTES_MAX = 400;
export const SELECTOR_ID_BYTES_MAX: number = PREFIX.length + Math.ceil((SELECTOR_BYTES_MAX * 4) / 3);

export interface Selector {
  readonly isForStandbys: boolean;
  readonly tag: string;
  readonly isEqual: boolean;
  readonly value: string;
}

/** Encodes a selector as an ID. Returns undefined if the text is not a selector or is too long. */
export function selectorId(text: string): NodeId | undefined {
  if (!FORM.test(text) || utf8(text).length > SELECTOR_BYTES_MAX) return undefined;
  const encoded = encodeBase64(utf8(text)).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '');
  return (PREFIX + encoded) as NodeId;
}

/** Returns true for a node ID or an encoded selector. */
export function isRuleTarget(id: string): id is NodeId {
  return isNodeId(id) || (id.length <= SELECTOR_ID_BYTES_MAX && /^_tag\.[\w-]+$/.test(id));
}

/** Decodes a selector from an ID. Returns undefined for an ordinary node ID. */
export function selectorText(id: NodeId): string | undefined {
  if (!id.startsWith(PREFIX)) return undefined;
  const encoded = id.slice(PREFIX.length).replaceAll('-', '+').replaceAll('_', '/');
  const bytes = decodeBase64(encoded.padEnd(Math.ceil(encoded.length / 4) * 4, '='));
  const text = bytes === undefined ? '' : new TextDecoder().decode(bytes);
  return FORM.test(text) ? text : undefined;
}

export interface SelectableNode {
  readonly node: NodeId;
  readonly tags?: ReadonlyMap<string, string> | undefined;
}

/** Returns a function that reports whether a rule for `id` applies to a node as a shard's owner or standby. */
export function compileSelector(id: NodeId, as: 'owner' | 'standby'): (node: SelectableNode) => boolean {
  const selector = parseSelector(id);
  if (selector === undefined) return ({ node }) => id === node;
  if (selector.isForStandbys && as === 'owner') return () => false;
  return ({ tags }) => ((tags?.get(selector.tag) ?? '') === selector.value) === selector.isEqual;
}

export function parseSelector(id: NodeId): Selector | undefined {
  const [, scope, tag = '', sign, value = ''] = FORM.exec(selectorText(id) ?? '') ?? [];
  if (sign === undefined) return undefined;
  return { isForStandbys: scope !== undefined, tag, isEqual: sign === '=', value };
}
