import { FunkError } from '../../base/errors.ts';

/** Thrown when a liveness checker setting, or an address to check, is invalid. The call has no effect. */
export class LivenessSettingsError extends FunkError {
  readonly code = 'FUNK_LIVENESS_SETTINGS';
}
