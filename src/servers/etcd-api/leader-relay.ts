/** Forwards leader-only requests to the leader. */
import type { Messages, Methods } from '../../gen/etcd-messages.ts';
import { NotLeaderError } from '../../api/handle-errors.ts';
import { callerOf, forwardingMetadata } from '../../api/access/forwarded-caller.ts';
import type { MessageInit } from '../../wire/etcd/message-codec.ts';
import { EtcdError } from './etcd-error.ts';
import type { RelayContext } from './leader-call.ts';
import { asEtcdError } from './node-errors.ts';
import { type Service, unary } from './service.ts';

/** The metadata key that counts how many times the request has been forwarded. */
const RELAYED_KEY = 'funknode-relayed';
/** The maximum number of hops: one to the leader, and one more in case it has just transferred leadership. */
const RELAYS_MAX = 2;

type Request<Path extends keyof Methods> = Messages[Methods[Path]['request']];
type Response<Path extends keyof Methods> = Messages[Methods[Path]['response']];

/**
 * Creates a method that runs `respond` on the leader. Other nodes forward the request to the leader. The node's errors
 * are converted to etcd errors.
 */
export function leaderMethod<Path extends keyof Methods>(
  path: Path,
  context: RelayContext,
  respond: (request: Request<Path>) => Promise<MessageInit<Response<Path>>>,
): Service {
  return unary(path, async (request, call): Promise<MessageInit<Response<Path>>> => {
    try {
      return await respond(request);
    } catch (error) {
      if (!(error instanceof NotLeaderError)) throw asEtcdError(error);
      const relays = Number(call.metadata.get(RELAYED_KEY) ?? 0);
      const caller = callerOf(call.peer, (name) => call.metadata.get(name));
      if (!(relays < RELAYS_MAX)) throw new EtcdError('unavailable', 'etcdserver: leader changed');
      const { callLeader } = await import('./leader-call.ts');
      return (await callLeader(path, context, request, {
        ...forwardingMetadata(caller),
        [RELAYED_KEY]: String(relays + 1),
      })) as MessageInit<Response<Path>>;
    }
  });
}
