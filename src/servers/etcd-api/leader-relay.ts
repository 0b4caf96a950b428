/** Passes requests on to the leader, for what only that can carry out. */
import type { Messages, Methods } from '../../gen/etcd-messages.ts';
import { NotLeaderError } from '../../api/handle-errors.ts';
import { callerOf, passedOn } from '../../api/access/passed-caller.ts';
import type { Given } from '../../wire/etcd/message-codec.ts';
import { EtcdError } from './etcd-error.ts';
import { asEtcdError } from './node-errors.ts';
import { type Service, type ServiceContext, unary } from './service.ts';

/** Metadata: how often the request was passed on. */
const RELAYED_KEY = 'funknode-relayed';
/** To the leader, and from one that has just handed over to the next. */
const RELAYS_MAX = 2;

type Request<Path extends keyof Methods> = Messages[Methods[Path]['request']];
type Response<Path extends keyof Methods> = Messages[Methods[Path]['response']];

export type RelayContext = Pick<ServiceContext, 'handle' | 'identity' | 'leaderClients'>;

/** A method that `answer` carries out on the leader; another node asks the leader. Refusals of the node become errors of etcd. */
export function leaderMethod<Path extends keyof Methods>(
  path: Path,
  context: RelayContext,
  answer: (request: Request<Path>) => Promise<Given<Response<Path>>>,
): Service {
  return unary(path, async (request, call): Promise<Given<Response<Path>>> => {
    try {
      return await answer(request);
    } catch (error) {
      if (!(error instanceof NotLeaderError)) throw asEtcdError(error);
      const relays = Number(call.metadata.get(RELAYED_KEY) ?? 0);
      const caller = callerOf(call.peer, (name) => call.metadata.get(name));
      if (!(relays < RELAYS_MAX)) throw new EtcdError('unavailable', 'etcdserver: leader changed');
      const { askLeader } = await import('./leader-call.ts');
      return (await askLeader(path, context, request, {
        ...passedOn(caller),
        [RELAYED_KEY]: String(relays + 1),
      })) as Given<Response<Path>>;
    }
  });
}
