/**
 * Replaces `funknode/client`. Clients present a credential if the cell is secured, and readers use the embedded node if
 * there is one.
 */
import * as real from 'funknode/client';
import { embeddedNode } from './embedded-node.ts';
import { clientOptions } from './variant.ts';

export * from 'funknode/client';

const ownReader: real.ClusterReader | undefined = await embeddedNode?.openReader();

export const openClusterReader: typeof real.openClusterReader = (addresses, options) =>
  ownReader ?? real.openClusterReader(addresses, { ...clientOptions(), ...options });

export const connectManagement: typeof real.connectManagement = (address, options) =>
  real.connectManagement(address, { ...clientOptions(), ...options });

export const connectKv: typeof real.connectKv = (addresses, options) =>
  real.connectKv(addresses, { ...clientOptions(), ...options });

export const ownShards: typeof real.ownShards = (address, hooks, options) =>
  real.ownShards(address, hooks, { ...clientOptions(), ...options });
