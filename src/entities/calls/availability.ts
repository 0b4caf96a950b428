/** Waits until every shard owner has a class or a method, by asking the owners. */
import { abortable, sleep } from '../../api/abortable.ts';
import type { Manifest } from '../classes.ts';
import { EntityError } from '../errors.ts';
import type { OperationContext } from '../operations.ts';
import type { CallOptions } from '../public-types.ts';
import { controlRequest } from './messages.ts';

const POLL_MS = 500;
const REPLY_MS = 2_000;
const NAMED_MAX = 5;

export function whenAvailable(
  runtime: OperationContext,
  className: string,
  method: string | undefined,
  { timeoutMs, signal }: CallOptions,
): Promise<void> {
  const { timers, placement } = runtime;
  return abortable(signal, (resolve, reject) => {
    let isOver = false;
    let reason = 'the owners have not responded';
    const end = (): void => {
      isOver = true;
      limit?.cancel();
    };
    const timeOut = (): void => {
      end();
      reject(
        new EntityError('FUNK_TIMED_OUT', `${className}${method ? `.${method}` : ''} is not available: ${reason}`),
      );
    };
    const limit = timeoutMs === undefined ? undefined : timers.after(timeoutMs, timeOut);
    const poll = async (): Promise<void> => {
      while (!isOver) {
        runtime.caller.checkOpen();
        const { map } = placement;
        const owners = map?.owners.map(({ node }) => node) ?? [];
        const lists = await Promise.all(owners.map(async (owner) => (await describe(runtime, owner))[className]));
        const lacking = owners.filter((_, at) => !Array.isArray(lists[at]) || (method && !lists[at].includes(method)));
        if (lacking.length > 0) reason = `it is missing on ${lacking.slice(0, NAMED_MAX).join(', ')}`;
        else if (map !== undefined && map.version === placement.map?.version) return;
        await sleep(POLL_MS, undefined, timers);
      }
    };
    void poll().then(resolve, reject).finally(end);
    return end;
  });
}

/** An owner that does not respond counts as having no classes. */
async function describe({ links, timers }: OperationContext, owner: string): Promise<Manifest> {
  const text = await new Promise<string>((resolve) => {
    const timer = timers.after(REPLY_MS, () => {
      attempt.cancel('gone');
      resolve('{}');
    });
    const attempt = links.send(owner, controlRequest('describe'), ({ kind, payload }) => {
      timer.cancel();
      resolve(kind === 'result' ? payload : '{}');
    });
  });
  return JSON.parse(text) as Manifest;
}
