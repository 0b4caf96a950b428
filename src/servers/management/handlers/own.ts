/** Implements funk.v1 Own. It limits what the application may send, and passes the rest to the node. */
import { type handleBidiStreamingCall, status } from '@grpc/grpc-js';
import { RefusedError, StoppedError } from '../../../api/handle-errors.ts';
import { BusyError } from '../../../api/kv/kv-errors.ts';
import { CallerGoneError, InvalidRequestError } from '../../../api/management/errors.ts';
import type { OwnRequest__Output } from '../../../gen/funk/v1/OwnRequest.ts';
import type { OwnResponse } from '../../../gen/funk/v1/OwnResponse.ts';
import type { ApplicationListener, ApplicationStream } from '../application-stream.ts';
import { whileAllowed } from '../method-permissions.ts';
import { callerOf, failStream, type HandlerContext, streamLimit } from '../rpc.ts';
import type { StreamRegistry } from '../stream-registry.ts';

const METHOD = 'funk.v1.Ownership/Own';
const FIRST_MESSAGE_MS = 5_000;
/** The limit on messages. One with a long list counts once for every `ITEMS_PER_MESSAGE` items. */
const MESSAGES_PER_SECOND = 1_000;
const ITEMS_PER_MESSAGE = 512;
/** The number of responses that may wait for an application that does not read them. */
const UNREAD_MAX = 1_000;

export function own(
  context: HandlerContext,
  streams: StreamRegistry,
): handleBidiStreamingCall<OwnRequest__Output, OwnResponse> {
  return (call) => {
    const leave = streams.enter({ end: () => end(new StoppedError('the node is stopping')) });
    if (leave === undefined) return failStream(context, { method: METHOD, call, error: streamLimit() });
    const caller = context.access.forStream(callerOf(call, call.metadata, context.identity));
    const forget = whileAllowed(context.access, caller, METHOD, (error) => end(error));
    const silent = setTimeout(
      () => end(new InvalidRequestError(`no renewal arrived within ${FIRST_MESSAGE_MS / 1_000}s`)),
      FIRST_MESSAGE_MS,
    );
    let listener: ApplicationListener | undefined;
    let isOver = false;
    let rate = { since: 0, count: 0 };

    function end(error?: Error): void {
      if (isOver) return;
      isOver = true;
      clearTimeout(silent);
      forget();
      leave?.();
      if (error !== undefined) failStream(context, { method: METHOD, call, error });
      else {
        context.counts.add(METHOD, status[status.OK]);
        call.end();
      }
      listener?.onEnd(error);
    }

    function attach({ kind }: OwnRequest__Output): ApplicationListener {
      clearTimeout(silent);
      if (kind !== 'renew') throw new InvalidRequestError('the first message must be a renewal');
      if (context.attachApplication === undefined)
        throw new RefusedError('this node is embedded in an application, which owns its shards');
      const send: ApplicationStream['send'] = (response, onSent) => void (isOver || call.write(response, onSent));
      return context.attachApplication({ peer: caller.address, send, end });
    }

    function receive(request: OwnRequest__Output): void {
      listener ??= attach(request);
      if (call.writableLength > UNREAD_MAX) throw new BusyError('the application does not read its responses');
      if (listener.onMessage(request)) return;
      const now = context.handle.now();
      if (now - rate.since >= 1_000) rate = { since: now, count: 0 };
      rate.count += Math.max(1, countItems(request) / ITEMS_PER_MESSAGE);
      if (rate.count > MESSAGES_PER_SECOND)
        throw new BusyError(`the application sent more than ${MESSAGES_PER_SECOND} messages in a second`);
    }

    call.on('data', (request: OwnRequest__Output | Error) => {
      try {
        if (request instanceof Error) end(request);
        else if (!isOver) receive(request);
      } catch (error) {
        end(error as Error);
      }
    });
    for (const event of ['end', 'cancelled', 'error'])
      call.on(event, () => end(new CallerGoneError('the application closed the stream')));
  };
}

function countItems({ released, load }: OwnRequest__Output): number {
  return (
    released?.groups.reduce((sum, { shards }) => sum + 1 + shards.length, 0) ?? Object.keys(load?.loads ?? {}).length
  );
}
