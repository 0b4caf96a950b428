/** Converts the node's errors for etcd clients, using etcd's messages where they exist. */
import { FunkError } from '../../base/errors.ts';
import {
  AlreadyMemberError,
  NotLeaderError,
  OutcomeUnknownError,
  StoppedError,
  UnknownNodeError,
} from '../../api/handle-errors.ts';
import { BusyError } from '../../api/kv/kv-errors.ts';
import { EtcdError } from './etcd-error.ts';

/** Converts a `FunkError` to an error that a service can respond with. Other errors are returned unchanged. */
export function asEtcdError(error: unknown): unknown {
  if (!(error instanceof FunkError)) return error;
  if (error instanceof NotLeaderError) return new EtcdError('failedPrecondition', 'etcdserver: not leader');
  if (error instanceof UnknownNodeError) return new EtcdError('notFound', 'etcdserver: member not found');
  if (error instanceof AlreadyMemberError)
    return new EtcdError('failedPrecondition', 'etcdserver: can only promote a learner member');
  if (error instanceof BusyError) return new EtcdError('resourceExhausted', 'etcdserver: too many requests');
  if (error instanceof StoppedError) return new EtcdError('unavailable', 'etcdserver: server stopped');
  if (error instanceof OutcomeUnknownError)
    return new EtcdError('unavailable', 'etcdserver: request timed out', error.message);
  return new EtcdError('failedPrecondition', `etcdserver: ${error.message}`);
}
