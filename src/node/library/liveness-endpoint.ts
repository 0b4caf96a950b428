/** Answers liveness probes without a node. */
import { isIP } from 'node:net';
import { checkCall, optional } from '../../base/arguments.ts';
import { DEFAULT_LIVENESS_CONFIG } from '../../core/liveness/config.ts';
import { LivenessSettingsError } from '../../core/liveness/errors.ts';
import { endpoint as endpointCheck } from '../../api/shared-checks.ts';
import { formatEndpoint, parseEndpoint, type Endpoint } from '../../model/endpoint.ts';
import { LivenessRuntime } from './liveness-runtime.ts';

/**
 * Returns every short UDP packet to its sender while this process runs. An echo shows that the machine and the event loop run; it says nothing
 * about the application. Answers the checkers of funknode and of clusterfunk.
 */
export class LivenessEndpoint implements AsyncDisposable {
  /** Where it listens; the port is the bound one. */
  readonly local: Endpoint;
  readonly #runtime: LivenessRuntime;

  private constructor(runtime: LivenessRuntime, local: Endpoint) {
    this.#runtime = runtime;
    this.local = local;
  }

  /**
   * Listens at `endpoint`: an IP address and a port, 0 for any free one. Rejects with {@link LivenessSettingsError} when
   * it is neither or cannot be bound; then nothing is left open.
   */
  static async start(endpoint: Endpoint | string): Promise<LivenessEndpoint> {
    const at = typeof endpoint === 'string' ? parseEndpoint(endpoint) : endpoint;
    checkCall({ endpoint: optional(endpointCheck) }, at);
    if (at === undefined || isIP(at.host) === 0) {
      throw new LivenessSettingsError(`a liveness endpoint must be an IP address and a port, not ${shown(endpoint)}`);
    }
    const runtime = new LivenessRuntime(DEFAULT_LIVENESS_CONFIG, () => undefined);
    try {
      return new LivenessEndpoint(runtime, await runtime.open(at));
    } catch (cause) {
      throw new LivenessSettingsError(`cannot listen for liveness checks at ${formatEndpoint(at)}`, { cause });
    }
  }

  /** Stops answering; resolves when the port is free again. Calling it twice is harmless. */
  stop(): Promise<void> {
    return this.#runtime.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}

function shown(endpoint: Endpoint | string): string {
  return typeof endpoint === 'string' ? `"${endpoint}"` : formatEndpoint(endpoint);
}
