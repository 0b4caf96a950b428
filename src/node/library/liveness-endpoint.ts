/** Responds to liveness probes without running a node. */
import { errorMessage } from '../../model/text/error-text.ts';
import { isIP } from 'node:net';
import { checkCall, optional } from '../../base/arguments.ts';
import { DEFAULT_LIVENESS_CONFIG } from '../../core/liveness/config.ts';
import { LivenessSettingsError } from '../../core/liveness/errors.ts';
import { endpoint as endpointCheck } from '../../api/shared-checks.ts';
import { formatEndpoint, parseEndpoint, type Endpoint } from '../../model/endpoint.ts';
import { LivenessRuntime } from './liveness-runtime.ts';

/**
 * Echoes every short UDP packet back to its sender while this process runs. An echo shows that the machine and the
 * event loop are running, but not that the application is healthy. It works with both funknode's and clusterfunk's
 * checkers.
 */
export class LivenessEndpoint implements AsyncDisposable {
  /** The address that the endpoint is listening on, including the port that was actually bound. */
  readonly local: Endpoint;
  readonly #runtime: LivenessRuntime;

  private constructor(runtime: LivenessRuntime, local: Endpoint) {
    this.#runtime = runtime;
    this.local = local;
  }

  /**
   * Starts listening on `endpoint`, which must be an IP address and a port. Port 0 selects any free port. Rejects with
   * {@link LivenessSettingsError}, leaving nothing open, if the endpoint is invalid or cannot be bound.
   */
  static async start(endpoint: Endpoint | string): Promise<LivenessEndpoint> {
    const at = typeof endpoint === 'string' ? parseEndpoint(endpoint) : endpoint;
    checkCall({ endpoint: optional(endpointCheck) }, at);
    if (at === undefined || isIP(at.host) === 0) {
      throw new LivenessSettingsError(
        `a liveness endpoint must be an IP address and a port, not ${describeEndpoint(endpoint)}`,
      );
    }
    const runtime = new LivenessRuntime(DEFAULT_LIVENESS_CONFIG, () => undefined);
    try {
      return new LivenessEndpoint(runtime, await runtime.open(at));
    } catch (cause) {
      throw new LivenessSettingsError(
        `cannot listen for liveness checks at ${formatEndpoint(at)}: ${errorMessage(cause)}`,
        { cause },
      );
    }
  }

  /** Stops responding, and resolves when the port has been released. It is safe to call this more than once. */
  stop(): Promise<void> {
    return this.#runtime.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}

function describeEndpoint(endpoint: Endpoint | string): string {
  return typeof endpoint === 'string' ? `"${endpoint}"` : formatEndpoint(endpoint);
}
