/**
 * Implements funk.v1 FinishSecuring. Once it completes, all nodes in the running cluster reject connections without
 * TLS, and every caller needs a credential.
 */
import type { FinishSecuringRequest__Output } from '../../../../gen/funk/v1/FinishSecuringRequest.ts';
import type { FinishSecuringResponse } from '../../../../gen/funk/v1/FinishSecuringResponse.ts';
import { RefusedError } from '../../../../api/handle-errors.ts';
import type { HandlerContext, UnaryCall } from '../../rpc.ts';

export async function finishSecuring(
  { access, securing }: HandlerContext,
  { caller, signal }: UnaryCall<FinishSecuringRequest__Output>,
): Promise<FinishSecuringResponse> {
  if (securing === undefined)
    throw new RefusedError(
      'this node has no certificate: restart one node with --secure first, and the others with --token',
    );
  if (securing.notReady !== undefined) {
    await access.settle(caller);
    if (!access.principalOf(caller).rights.includes('admin'))
      throw new RefusedError(
        'you would be locked out: present an admin credential, such as the one that ' +
          'the first node saved in ~/.config/funkctl',
      );
  }
  await securing.finish(signal);
  return {};
}
