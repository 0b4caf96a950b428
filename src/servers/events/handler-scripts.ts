/**
 * Runs the `--event-handler` scripts the way a Serf agent does. They run one at a time in the system shell, and receive
 * the event in environment variables and on stdin. For a query, the script's output is the response. See
 * serf-wire.md 19.3.
 */
import type { ChildProcess } from 'node:child_process';
import type { AgentEvent, AgentEventSource } from '../../model/gossip/agent-event.ts';
import type { Member } from '../../model/gossip/member.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { type HandlerSpec, isWanted } from '../../model/gossip/handler-spec.ts';
import type { ReportFailure } from '../../model/node/contained-failures.ts';
import { inertValue, killShell } from '../../io/platform/shell.ts';
import { formatExactDuration } from '../../model/text/durations.ts';
import { type PipedShellOptions, spawnPipedShell } from '../../io/platform/piped-shell.ts';
import { errorMessage } from '../../model/text/error-text.ts';

/**
 * The maximum amount of output to keep. Only the end of longer output is kept. This corresponds to `maxBufSize` in
 * Serf.
 */
const OUTPUT_BYTES_MAX = 8 * 1024;
/** A warning is logged if a script runs longer than this. This corresponds to `warnSlow` in Serf. */
const SLOW_MS = 1_000;
/** The script timeout. Serf has none, but a hung script would block all later events. */
const RUN_MS_MAX = 60_000;
/** The maximum number of queued script runs. When it is exceeded, the oldest is dropped. */
const WAITING_MAX = 1_024;

export interface HandlerScriptsOptions {
  readonly handle: NodeHandle;
  readonly specs: readonly HandlerSpec[];
  readonly logger: Logger;
  readonly reportFailure: ReportFailure;
  readonly events: AgentEventSource;
  /** Returns the variables that the scripts inherit. */
  readonly environment: () => NodeJS.ProcessEnv;
}

interface Run {
  readonly spec: HandlerSpec;
  readonly event: AgentEvent;
}

export class HandlerScripts {
  readonly #options: HandlerScriptsOptions;
  readonly #unsubscribe: () => void;
  readonly #waiting: Run[] = [];
  #running: Promise<void> | undefined;
  #kill: (() => void) | undefined;
  #isClosed = false;

  /** Subscribes to events immediately. */
  constructor(options: HandlerScriptsOptions) {
    this.#options = options;
    this.#unsubscribe = options.events((event) => this.#onEvent(event));
  }

  /** Kills the running script and drops queued ones. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#unsubscribe();
    this.#waiting.length = 0;
    this.#kill?.();
    await this.#running;
  }

  #onEvent(event: AgentEvent): void {
    const name = 'name' in event ? event.name : undefined;
    for (const spec of this.#options.specs) {
      if (!isWanted(spec, event.event, name)) continue;
      this.#waiting.push({ spec, event });
      if (this.#waiting.length > WAITING_MAX) {
        this.#waiting.shift();
        this.#warn('too many events are waiting for their handlers: dropping the oldest');
      }
    }
    if (this.#waiting.length > 0) this.#running ??= this.#runAll();
  }

  async #runAll(): Promise<void> {
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      const operation = `the handler for ${next.event.event}`;
      await this.#run(next).catch((error: unknown) => this.#options.reportFailure(error, operation));
    }
    // Clear this in the same tick as the last check of the queue, so that no event is left waiting.
    this.#running = undefined;
  }

  async #run({ spec, event }: Run): Promise<void> {
    const { handle, logger } = this.#options;
    const startedAt = performance.now();
    const { output, cut, failure } = await this.#execute(
      spec.script,
      buildEnvironment(event, handle),
      formatStdin(event),
    );
    const tookMs = Math.round(performance.now() - startedAt);
    logger.log('debug', 'handlerRun', { script: spec.script, event: event.event, tookMs, output: output.toString() });
    if (tookMs > SLOW_MS) this.#warn(`handler ${spec.script} was slow: it took ${formatExactDuration(tookMs)}`);
    if (cut > 0)
      this.#warn(`handler ${spec.script} exceeded the output limit of ${OUTPUT_BYTES_MAX} bytes by ${cut} bytes`);
    if (failure !== undefined) this.#warn(`handler ${spec.script} ${failure}`);
    else if (event.event === 'query' && output.length > 0) {
      const outcome = await handle
        .gossip({ kind: 'respond', token: event.token, payload: output })
        .catch((error: Error) => ({ kind: 'refused', reason: errorMessage(error) }) as const);
      if (outcome.kind === 'refused')
        this.#warn(`failed to send the query response from handler ${spec.script}: ${outcome.reason}`);
    }
  }

  #execute(
    script: string,
    env: Readonly<Record<string, string>>,
    input: string | Uint8Array,
  ): Promise<{ readonly output: Buffer; readonly cut: number; readonly failure: string | undefined }> {
    return new Promise((resolve) => {
      const notRun = ({ message }: Error): void =>
        resolve({ output: Buffer.alloc(0), cut: 0, failure: `could not be run: ${message}` });
      const tail = new Tail();
      let killed: string | undefined;
      const onExit: PipedShellOptions['onExit'] = (code, signal) => {
        clearTimeout(limit);
        this.#kill = undefined;
        const failed = code === 0 ? undefined : `exited with code ${code}: ${tail.bytes.toString().trim()}`;
        const failure = killed ?? (signal === null ? failed : `was terminated by ${signal}`);
        resolve({ output: tail.bytes, cut: tail.cut, failure });
      };
      const onOutput = (bytes: Buffer): void => tail.add(bytes);
      const child = startShell(
        script,
        { env: { ...this.#options.environment(), ...env }, input, onOutput, onExit },
        notRun,
      );
      if (child === undefined) return;
      const kill = (): void => {
        killed = `was killed after ${formatExactDuration(RUN_MS_MAX)}, or because the node stopped`;
        const refusal = killShell(child);
        if (refusal !== undefined) this.#warn(`handler ${script} could not be killed: ${refusal.message}`);
      };
      const limit = setTimeout(kill, RUN_MS_MAX);
      this.#kill = kill;
      if (this.#isClosed) kill();
    });
  }

  #warn(text: string): void {
    this.#options.logger.log('warn', 'handler', { text });
  }
}

/**
 * Starts a shell. Returns undefined and calls `onError` if spawning fails, for example because there are no free file
 * descriptors or the environment is too large.
 */
function startShell(
  script: string,
  options: PipedShellOptions,
  onError: (error: Error) => void,
): ChildProcess | undefined {
  try {
    const child = spawnPipedShell(script, options);
    child.on('error', onError);
    return child.pid === undefined ? undefined : child;
  } catch (error) {
    onError(error as Error);
    return undefined;
  }
}

/** Keeps the last bytes of the output. */
class Tail {
  bytes: Buffer = Buffer.alloc(0);
  cut = 0;

  add(more: Buffer): void {
    const all = Buffer.concat([this.bytes, more]);
    const over = Math.max(0, all.length - OUTPUT_BYTES_MAX);
    this.cut += over;
    this.bytes = all.subarray(over);
  }
}

function buildEnvironment(event: AgentEvent, handle: NodeHandle): Record<string, string> {
  const { id, members } = handle.view();
  const tags = members.find(({ name }) => name === id)?.tags ?? new Map<string, string>();
  const env: Record<string, string> = {
    SERF_EVENT: event.event,
    SERF_SELF_NAME: id,
    SERF_SELF_ROLE: tags.get('role') ?? '',
  };
  for (const [tag, value] of tags) env[`SERF_TAG_${tag.toUpperCase().replace(/[^A-Z0-9_]/g, '_')}`] = value;
  if (event.event === 'user') {
    env['SERF_USER_EVENT'] = inertValue(event.name);
    env['SERF_USER_LTIME'] = String(event.lamportTime);
  } else if (event.event === 'query') {
    env['SERF_QUERY_NAME'] = inertValue(event.name);
    env['SERF_QUERY_LTIME'] = String(event.lamportTime);
  }
  // Escape NUL characters. Any member can put one in an event name, but environment variables cannot contain them.
  return Object.fromEntries(Object.entries(env).map(([name, value]) => [name, value.replaceAll('\0', '\\0')]));
}

function formatStdin(event: AgentEvent): string | Uint8Array {
  if ('members' in event) return event.members.map(memberLine).join('');
  const { payload } = event;
  return payload.length === 0 || payload.at(-1) === 0x0a ? payload : Buffer.concat([payload, Buffer.from('\n')]);
}

function memberLine({ name, address, tags }: Member): string {
  const pairs = [...tags].map(([tag, value]) => `${tag}=${value}`).join(',');
  return `${escapeField(name)}\t${address.host}\t${escapeField(tags.get('role') ?? '')}\t${escapeField(pairs)}\n`;
}

/** Escapes tabs and newlines, which separate fields and lines. */
function escapeField(text: string): string {
  return text.replaceAll('\t', '\\t').replaceAll('\n', '\\n');
}
