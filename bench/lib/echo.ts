/**
 * The protocol between `requests.ts` and its services. A request contains a shard number, and a response contains the
 * node and the epoch. Both are strings, because grpc-js treats the message 0 as missing.
 */
import type { ServiceDefinition } from '@grpc/grpc-js';

export const ECHO_ENDPOINT = 'echo';
export const SAY = '/bench.Echo/Say';

export const ECHO: ServiceDefinition = {
  Say: {
    path: SAY,
    requestStream: false,
    responseStream: false,
    requestSerialize: (shard: string): Buffer => Buffer.from(shard),
    requestDeserialize: (bytes: Buffer): string => bytes.toString(),
    responseSerialize: (text: string): Buffer => Buffer.from(text),
    responseDeserialize: (bytes: Buffer): string => bytes.toString(),
  },
};
