/**
 * The parts of a Serf agent other than gossip: its RPC server, its mDNS discovery, and event handler scripts. All of
 * them are disabled by default.
 */
import { hostname } from 'node:os';
import type { MdnsInterface } from '../servers/discovery/links.ts';
import { resolveJoin } from '../servers/discovery/resolve-join.ts';
import { SerfDiscover } from '../servers/discovery/serf-discover.ts';
import { AgentEvents } from '../servers/events/agent-events.ts';
import { HandlerScripts } from '../servers/events/handler-scripts.ts';
import type { AgentEventSource } from '../model/gossip/agent-event.ts';
import { type Endpoint, sameEndpoint } from '../model/endpoint.ts';
import { childEnvironment } from '../config/child-environment.ts';
import type { NodeConfig } from '../config/node-config.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { NodeHandle } from '../api/node-handle.ts';
import { LogLines } from '../servers/serf-rpc/log-lines.ts';
import type { RpcStats } from '../servers/serf-rpc/rpc-host.ts';
import { createSerfRpcServer, type SerfRpcServer } from '../servers/serf-rpc/server.ts';
import type { ContainedFailures } from '../model/node/contained-failures.ts';
import type { AdmitConnection } from '../model/node/connection-budget.ts';

export class SerfAgent {
  readonly #config: NodeConfig;
  readonly #lines: LogLines;
  readonly #failures: () => ContainedFailures;
  #rpc: SerfRpcServer | undefined;
  #discover: SerfDiscover | undefined;
  #scripts: HandlerScripts | undefined;
  #events: AgentEvents | undefined;
  #unsubscribe: (() => void) | undefined;

  /**
   * `wall` returns the time in Unix milliseconds for `serf monitor` log lines. `failures` is a function to break a
   * circular dependency, because its logger writes through this agent.
   */
  constructor(config: NodeConfig, wall: () => number, failures: () => ContainedFailures) {
    this.#failures = failures;
    this.#config = config;
    this.#lines = new LogLines(wall);
  }

  /** Returns the RPC server's counters, or undefined if it is disabled. */
  rpcStats(): RpcStats | undefined {
    return this.#rpc?.stats();
  }

  /** Returns a logger whose lines also appear in `serf monitor`. */
  tee(component: string, logger: Logger): Logger {
    return this.#config.serfRpc === undefined ? logger : this.#lines.tee(component, logger);
  }

  /** Replaces the active event handler scripts with those in the given settings. */
  handleEvents(handle: NodeHandle, logger: Logger, { eventHandlers: specs }: NodeConfig = this.#config): void {
    void this.#scripts?.close();
    this.#scripts = undefined;
    const events = specs.length > 0 ? this.#eventsOf(handle) : undefined;
    const reportFailure = this.#failures().reporter('event_handler');
    const environment = (): NodeJS.ProcessEnv => childEnvironment(this.#config);
    if (events !== undefined)
      this.#scripts = new HandlerScripts({ handle, specs, logger, events, reportFailure, environment });
  }

  /**
   * Starts the RPC server, if it is configured. Rejects with `EndpointUnusableError` if it cannot listen. `leave`
   * starts a graceful stop of the node.
   */
  async listen(handle: NodeHandle, leave: () => void, admit: AdmitConnection): Promise<void> {
    const { serfRpc } = this.#config;
    if (serfRpc === undefined) return;
    this.#rpc = await createSerfRpcServer({
      handle,
      endpoint: serfRpc.bind,
      authKey: serfRpc.authKey,
      events: this.#eventsOf(handle),
      facts: { eventHandlers: this.#config.eventHandlers.map(({ text }) => text) },
      log: this.#lines,
      reportFailure: this.#failures().reporter('serf_rpc'),
      resolve: resolveJoin,
      leave,
      admit,
    });
  }

  /**
   * Discovers Serf agents through mDNS, and announces this node to them. Call it again after the node's address has
   * changed. Rejects with `DiscoveryError` on failure.
   */
  async discover(
    handle: NodeHandle,
    endpoint: Endpoint,
    logger: Logger,
    on: MdnsInterface = this.#config.interface,
  ): Promise<void> {
    const { serfDiscover: name } = this.#config;
    if (name === undefined) return;
    await this.#discover?.stop();
    this.#discover = new SerfDiscover({
      interface: on,
      name,
      node: handle.view().id,
      host: hostname(),
      endpoint,
      join: (endpoints) => handle.join(endpoints),
      isMember: (at) =>
        handle.view().members.some(({ status, address }) => status === 'alive' && sameEndpoint(address, at)),
      onWarning: (text) => logger.log('warn', 'serfDiscover', { text }),
      reportFailure: this.#failures().reporter('discovery'),
    });
    await this.#discover.start();
  }

  async close(): Promise<void> {
    this.#unsubscribe?.();
    this.#events?.close();
    await Promise.all([this.#scripts?.close(), this.#discover?.stop(), this.#rpc?.close()]);
  }

  /** Returns the event source. All listeners share it, because events are coalesced before they are delivered. */
  #eventsOf(handle: NodeHandle): AgentEventSource {
    if (this.#events === undefined) {
      const events = new AgentEvents(this.#config.coalescing, this.#failures().reporter('event_handler'));
      this.#events = events;
      this.#unsubscribe = handle.subscribe((event) => events.note(event));
    }
    return this.#events.subscribe;
  }
}
