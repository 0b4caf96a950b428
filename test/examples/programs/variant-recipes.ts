/**
 * Replaces `funknode/recipes`. The store is the embedded node if there is one. Connections to a remote store present a
 * credential if the cell is secured.
 */
import * as real from 'funknode/recipes';
import { embeddedNode } from './embedded-node.ts';
import { clientOptions } from './variant.ts';

export * from 'funknode/recipes';

export const coordination: typeof real.coordination = (source, options) => {
  const isAddress = typeof source === 'string' || Array.isArray(source);
  if (!isAddress) return real.coordination(source, options);
  if (embeddedNode !== undefined) return real.coordination(embeddedNode, options);
  return real.coordination(source, { ...clientOptions(), ...options });
};
