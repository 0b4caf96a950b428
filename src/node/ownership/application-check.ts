/**
 * Checks the health of the application that runs alongside this node, and publishes failures in a tag. The leader then
 * moves the node's shards to other nodes (core/sharding/placement/failing-applications.ts). The application is
 * considered to be starting until the first check succeeds.
 */
import { get } from 'node:http';
import { get as getSecurely } from 'node:https';
import { childEnvironment } from '../../config/child-environment.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { TAG_APPLICATION } from '../../model/gossip/tags.ts';
import { killShell, spawnShell } from '../../io/platform/shell.ts';
import { formatExactDuration } from '../../model/text/durations.ts';
import { errorMessage } from '../../model/text/error-text.ts';

export interface ApplicationCheckOptions {
  readonly handle: Pick<NodeHandle, 'setTags'>;
  readonly config: Pick<NodeConfig, 'appCheckInterval' | 'appCheckThreshold'>;
  /**
   * Resolves with a description of the problem, or with undefined if the application is healthy. It never rejects, and
   * takes at most `appCheckInterval`.
   */
  readonly probe: () => Promise<string | undefined>;
  readonly logger: Logger;
}

/** The application's state. Undefined means that it is healthy. */
type State = 'starting' | 'down' | 'doubt' | undefined;

export class ApplicationCheck implements Disposable {
  readonly #options: ApplicationCheckOptions;
  #state: State = 'starting';
  /** The counts of consecutive failures and successes. */
  #failures = 0;
  #successes = 0;
  #timer: NodeJS.Timeout | undefined;
  #isDisposed = false;

  constructor(options: ApplicationCheckOptions) {
    this.#options = options;
  }

  start(): void {
    const { config, probe } = this.#options;
    const next = async (): Promise<void> => {
      // Start the interval timer before the probe, because probing a hung application takes the whole interval.
      const due = new Promise((resolve) => {
        this.#timer = setTimeout(resolve, config.appCheckInterval).unref();
      });
      await this.take(await probe());
      await due;
      if (!this.#isDisposed) void next();
    };
    void next();
  }

  /** Records the outcome of one check. */
  async take(problem: string | undefined): Promise<void> {
    const { config, logger } = this.#options;
    this.#failures = problem === undefined ? 0 : this.#failures + 1;
    this.#successes = problem === undefined ? this.#successes + 1 : 0;
    const before = this.#state;
    this.#state = this.#next(config.appCheckThreshold);
    if (this.#state === before || this.#isDisposed) return;
    if (this.#state === 'down')
      logger.log('warn', 'application', {
        text: `the application failed ${this.#failures} consecutive checks, so this node is releasing its shards: ${problem}`,
      });
    else if (before === 'down' || before === 'starting')
      logger.log('info', 'application', { text: 'the application is healthy: this node can own shards' });
    await this.#options.handle.setTags(new Map([[TAG_APPLICATION, this.#state]])).catch((error: unknown) =>
      logger.log('warn', 'application', {
        text: `failed to publish the application's state: ${errorMessage(error)}`,
      }),
    );
  }

  #next(threshold: number): State {
    if (this.#failures >= threshold) return 'down';
    const needed = this.#state === 'down' ? threshold : 1;
    if (this.#state === 'starting' || this.#state === 'down')
      return this.#successes >= needed ? undefined : this.#state;
    return this.#failures > 0 ? 'doubt' : undefined;
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    clearTimeout(this.#timer);
  }
}

/**
 * Starts the application health check if one is configured. `beats` counts the heartbeats that the application has
 * sent. Returns a function that stops the checks.
 */
export function checkApplication({
  handle,
  config,
  beats,
  logger,
}: Pick<ApplicationCheckOptions, 'handle' | 'logger'> & {
  readonly config: NodeConfig;
  readonly beats: { readonly count: number };
}): () => Promise<void> {
  const { appCheck, appCheckInterval } = config;
  if (appCheck === undefined) return async () => undefined;
  const probe = createProbe(
    appCheck,
    appCheckInterval,
    () => beats.count,
    () => childEnvironment(config),
  );
  const check = new ApplicationCheck({ handle, config, probe, logger });
  check.start();
  return async () => check[Symbol.dispose]();
}

/** Creates the probe for `--app-check`. */
export function createProbe(
  check: string,
  timeoutMs: number,
  beats: () => number,
  environment: () => NodeJS.ProcessEnv,
): ApplicationCheckOptions['probe'] {
  if (/^https?:\/\//.test(check)) return () => probeUrl(check, timeoutMs);
  if (check !== 'heartbeat') return () => runCommand(check, timeoutMs, environment());
  let seen = beats();
  return async () => {
    const before = seen;
    seen = beats();
    return seen > before ? undefined : 'no heartbeat was received since the last check';
  };
}

function probeUrl(url: string, timeoutMs: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(timeoutMs);
    const onFailure = (error: Error): void =>
      resolve(
        signal.aborted
          ? `${url} did not respond within ${formatExactDuration(timeoutMs)}`
          : `${url}: ${errorMessage(error)}`,
      );
    const request = (url.startsWith('https:') ? getSecurely : get)(url, { signal, agent: false }, (response) => {
      const { statusCode = 0 } = response;
      response.on('error', onFailure);
      response.on('end', () => resolve(statusCode < 400 ? undefined : `${url} returned status ${statusCode}`));
      response.resume();
    });
    request.on('error', onFailure);
  });
}

function runCommand(command: string, timeoutMs: number, env: NodeJS.ProcessEnv): Promise<string | undefined> {
  return new Promise((resolve) => {
    const child = spawnShell(command, { env, stdio: 'ignore' });
    const limit = setTimeout(() => {
      resolve(`${command} did not exit within ${formatExactDuration(timeoutMs)}`);
      killShell(child);
    }, timeoutMs);
    const end = (problem: string | undefined): void => {
      clearTimeout(limit);
      resolve(problem);
    };
    child.once('error', (error) => end(`${command} could not be run: ${errorMessage(error)}`));
    child.once('exit', (code, signal) => end(code === 0 ? undefined : `${command} exited with ${signal ?? code}`));
  });
}
