/**
 * Implements funk.v1 WhoAmI, which returns the user or node that the caller is authenticated as, how it was
 * authenticated, and its permissions.
 */
import type { WhoAmIRequest__Output } from '../../../../gen/funk/v1/WhoAmIRequest.ts';
import type { WhoAmIResponse } from '../../../../gen/funk/v1/WhoAmIResponse.ts';
import { SystemClock } from '../../../../io/system-clock.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';
import { keysText } from './keys-text.ts';

export async function whoAmI(
  { access, identity }: HandlerContext,
  { caller }: UnaryCall<WhoAmIRequest__Output>,
): Promise<WhoAmIResponse> {
  await access.settle(caller);
  const { user = '', node = '', shown, endsAt, rights, roles, permissions } = access.principalOf(caller);
  return {
    isEnforced: access.isEnforced,
    user,
    nodeId: node,
    shown,
    endsInMs: endsAt === undefined ? 0 : Math.max(1, endsAt - new SystemClock().wall()),
    rights: [...rights],
    roles: [...roles],
    keys: permissions.map(keysText),
    plainConnections: identity?.plain ?? '',
  };
}
