/**
 * Revokes the certificate of a removed node on every port of the cluster, and reinstates it when the node is added
 * back.
 */
import { changeAuth, readAuth } from '../../../../api/access/auth-store.ts';
import type { NodeId } from '../../../../model/ids.ts';
import type { Removal } from '../../../../model/removal.ts';
import type { HandlerContext } from '../../rpc.ts';

/**
 * Returns the store that records revocations, or undefined if the cluster uses an external CA. Certificates from an
 * external CA must be revoked there.
 */
function storeOf({ store, identity }: HandlerContext): HandlerContext['store'] {
  return identity?.material.domain === undefined ? undefined : store;
}

export async function revokeNodeCertificate(context: HandlerContext, removal: Removal): Promise<void> {
  const store = storeOf(context);
  if (store !== undefined) await changeAuth(store, { kind: 'shutOutNode', ...removal });
}

export async function reinstateNodeCertificate(context: HandlerContext, node: NodeId): Promise<void> {
  const store = storeOf(context);
  if (store === undefined || !(await readAuth(store)).shutOut.some((one) => one.node === node)) return;
  await changeAuth(store, { kind: 'letInNode', node });
}
