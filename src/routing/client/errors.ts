/** Errors thrown by `serveClusterScheme`. Each has a stable `code`. */
import { FunkError } from '../../base/errors.ts';

/** Another source is already registered for this `cluster:` authority in this process. Nothing was changed. */
export class SchemeTakenError extends FunkError {
  readonly code = 'FUNK_SCHEME_TAKEN';
}

/** The installed version of grpc-js has an unsupported resolver interface. Nothing was registered. */
export class ResolverInterfaceError extends FunkError {
  readonly code = 'FUNK_RESOLVER_INTERFACE';
}
