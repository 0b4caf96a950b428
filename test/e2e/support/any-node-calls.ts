/** Calls any management method with its request from `any-node-rows.ts`. */
import type { ServiceDefinition, ServiceError } from '@grpc/grpc-js';
import type { ClientConnection } from '../../../src/client/client-connection.ts';
import { authorizationMetadata } from '../../../src/client/client-options.ts';
import { fingerprintOf } from '../../../src/io/tls/token-text.ts';
import { REAL_CAUSES, REQUESTS } from './any-node-rows.ts';

export type Outcome = { readonly value?: unknown; readonly error?: string };

/** Calls a method of any kind. A stream is read up to its first complete result. */
export async function callRpc(
  connection: ClientConnection,
  name: string,
  method: ServiceDefinition[string],
): Promise<Outcome> {
  const { path, requestSerialize, responseDeserialize } = method;
  const metadata = authorizationMetadata(connection.credentials);
  const stream = connection.client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize, metadata, {
    deadline: Date.now() + 20_000,
  });
  // The ID of the current CA stands for a rotation that has ended.
  const [authority] = connection.credentials?.authorities ?? [];
  const rotation = { exchange: authority && fingerprintOf(authority) };
  stream.on('error', () => undefined).end(name === 'ExchangeAuthority' ? rotation : (REQUESTS[name] ?? {}));
  const messages: { synced?: object; error?: { message: string } }[] = [];
  try {
    for await (const message of stream) {
      messages.push(message);
      if (messages.at(-1)?.synced) break;
    }
  } catch (error) {
    return { error: (error as ServiceError).details };
  } finally {
    stream.cancel();
  }
  const error =
    messages[0]?.error?.message ?? (name === 'Exchange' ? REAL_CAUSES.exec(JSON.stringify(messages))?.[0] : undefined);
  return error === undefined ? { value: method.responseStream ? messages : messages[0] } : { error };
}
