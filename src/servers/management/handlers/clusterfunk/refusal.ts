/** An error response. clusterfunk's services report errors in a response field rather than as a gRPC status. */
import type { Error as ManagepbError } from '../../../../gen/managepb/Error.ts';
import { type HandlerContext, reportIfUnexpected, type UnaryCall } from '../../rpc.ts';
import { managepbError } from '../../../../api/management/status.ts';

export interface Refusal {
  readonly nodeId: string;
  readonly error: ManagepbError;
}

/** Returns the result of `work`, or converts its error to an error response from this node. */
export async function orRefusal<Answer>(
  context: HandlerContext,
  call: UnaryCall<unknown>,
  work: () => Answer | Promise<Answer>,
): Promise<Answer | Refusal> {
  try {
    return await work();
  } catch (error) {
    // The caller has disconnected. Rethrow so that `unary` counts the call.
    if (call.signal.aborted) throw error;
    reportIfUnexpected(context, 'managepb.ClusterManagement', error);
    return { nodeId: context.handle.view().id, error: managepbError(error) };
  }
}
