/** Wraps a unary gRPC call in a promise. */
import { type Client, Metadata, type ServiceError } from '@grpc/grpc-js';
import { abortable } from '../abortable.ts';

/** The part of a method definition that a client needs. */
export interface CallableMethod<Request, Response> {
  readonly path: string;
  readonly requestSerialize: (request: Request) => Buffer;
  readonly responseDeserialize: (bytes: Buffer) => Response;
}

export interface UnaryCallOptions {
  readonly deadline: Date;
  readonly signal: AbortSignal | undefined;
  readonly metadata?: Metadata;
  /** Converts a gRPC error to the error that the promise rejects with. */
  readonly errorOf: (error: ServiceError) => Error;
}

/**
 * Makes a unary call. Aborting the signal cancels the call and rejects with the signal's reason, but the request may
 * still take effect.
 */
export function callUnary<Request, Response>(
  client: Client,
  { path, requestSerialize, responseDeserialize }: CallableMethod<Request, Response>,
  request: Request,
  { deadline, signal, metadata = new Metadata(), errorOf }: UnaryCallOptions,
): Promise<Response> {
  return abortable(signal, (resolve, reject) => {
    const onResponse = (error: ServiceError | null, response?: Response): void => {
      if (error === null) resolve(response as Response);
      else reject(errorOf(error));
    };
    const options = { deadline };
    const call = client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      metadata,
      options,
      onResponse,
    );
    return () => call.cancel();
  });
}
