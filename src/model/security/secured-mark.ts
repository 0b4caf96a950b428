/** Tells from a cluster's replicated state, which backups and copies keep, whether the cluster was secured. */
import type { NodeId } from '../ids.ts';
import type { AuthChange, AuthView } from './auth.ts';

/** The mark is the removal of a node that does not exist, because every version stores that and no API deletes it. */
export const SECURED_MARK: Extract<AuthChange, { kind: 'shutOutNode' }> = {
  kind: 'shutOutNode',
  node: 'certificate.required' as NodeId,
  by: '',
};

export function hasSecuredMark({ shutOut }: Pick<AuthView, 'shutOut'>): boolean {
  return shutOut.some(({ node }) => node === SECURED_MARK.node);
}

/**
 * Also recognizes data without the mark. An unsecured cluster can have etcd's authentication too, but it has no tokens
 * or revocations, and its `root` user needs a password.
 */
export function wasSecured(auth: AuthView): boolean {
  const { isEnabled, users, tokens, shutOut } = auth;
  const hasRootPassword = users.some(({ name, passwordHash }) => name === 'root' && passwordHash !== '');
  return hasSecuredMark(auth) || (isEnabled && (!hasRootPassword || tokens.length + shutOut.length > 0));
}
