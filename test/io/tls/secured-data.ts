/** Prepares a data directory for a secured node, so that the node needs neither `--secure` nor `--token`. */
import { IdentityDirectory } from '../../../src/io/tls/identity-directory.ts';
import { type ClusterTls, clusterTls } from '../../../src/io/tls/secure-options.ts';
import type { NodeKind } from '../../../src/model/node/node-state.ts';
import type { TestAuthority } from './test-authority.ts';

const GOSSIP_KEY: Uint8Array = new Uint8Array(32).fill(7);

/** Writes the identity of a node. A voter adds the user `root` once there is a leader. */
export function secureData(dataDir: string, nodeId: string, ours: TestAuthority, role: NodeKind = 'voter'): void {
  const { material } = ours.node(nodeId, role);
  const folder = new IdentityDirectory(dataDir);
  if (role === 'voter') folder.create({ material, authority: ours.authority }, [GOSSIP_KEY], { isUnfinished: true });
  else folder.create({ material, authority: undefined }, [GOSSIP_KEY]);
}

/** Returns the TLS settings for connecting as the user `root`. */
export function rootTls(ours: TestAuthority): ClusterTls {
  return clusterTls(ours.user('root').material);
}
