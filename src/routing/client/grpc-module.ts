/**
 * Finds the application's own copy of grpc-js. A package manager installs a second copy if the application needs
 * another version. Each copy has its own resolvers, and accepts only its own credentials and metadata.
 */
import * as grpc from '@grpc/grpc-js';
import { InvalidArgumentError } from '../../base/arguments.ts';
import { installedGrpcModules } from '../../io/grpc-channel.ts';

/** The exports of any version of `@grpc/grpc-js`, as in `import * as grpc from '@grpc/grpc-js'`. */
export interface GrpcModule {
  /** The class of its channels. */
  readonly Channel: object;
  /** The class of its credentials. */
  readonly ChannelCredentials: object;
  /** The class of its metadata. */
  readonly Metadata: object;
}

export type Grpc = typeof grpc;

/** Returns the copy that the application has passed, this package's copy, and any others that can be found. */
export function grpcModules(given: GrpcModule | undefined): Grpc[] {
  return [...(given === undefined ? [] : [given as Grpc]), grpc, ...installedGrpcModules()];
}

export function isPackageGrpc({ ChannelCredentials }: Grpc): boolean {
  return ChannelCredentials === grpc.ChannelCredentials;
}

/** Returns the copy that has created the credentials. */
export function grpcModuleOf(credentials: object, given: GrpcModule | undefined): Grpc {
  if (credentials instanceof grpc.ChannelCredentials) return grpc;
  const found = grpcModules(given).find(({ ChannelCredentials }) => credentials instanceof ChannelCredentials);
  if (found !== undefined) return found;
  if (!('_isSecure' in credentials && 'compose' in credentials))
    throw new InvalidArgumentError(
      'options.credentials must be channel credentials from @grpc/grpc-js, such as credentials.createInsecure()',
    );
  throw new InvalidArgumentError(
    'options.credentials was created by another copy of @grpc/grpc-js, which funknode cannot find: ' +
      "add `import * as grpc from '@grpc/grpc-js'` where you create the credentials, and pass it as options.grpc",
  );
}
