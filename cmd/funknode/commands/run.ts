/** `funknode run`: starts a node, logs its events, and leaves the cluster on a stop signal. */
import { FunkNode } from '../../../src/index.ts';
import { configWarnings, type NodeConfig } from '../../../src/config/node-config.ts';
import { LOGS_EVENTS } from '../../../src/model/ports/logger.ts';
import { TAG_EP_SERF, TAG_EP_MANAGEMENT } from '../../../src/model/gossip/tags.ts';
import { errorMessage, errorStack } from '../../../src/model/text/error-text.ts';
import { Narrator } from '../../../src/node/log/narrator.ts';
import { isSecuredNode, type StartFacts, startFields } from '../../../src/node/log/start-facts.ts';
import { bannerText } from '../banner.ts';
import { EXIT_DONE, exitCodeOf } from '../exit-codes.ts';
import { tuneHeapGrowth } from '../heap-growth.ts';
import { interceptSecuredEvent, printJoinCommand } from '../join-command.ts';
import { type Log, openLog } from '../logging.ts';
import { systemdSender, notifySystemd } from '../systemd.ts';
import { isHangUp, listenForStop } from '../signals.ts';
import { EXIT_FAILED, EXIT_NOT_REPLACED } from '../../../src/model/node/exit-codes.ts';
import { abbreviated } from '../../../src/model/text/printed-text.ts';

/**
 * The maximum number of event loop turns to wait for the node's endpoints before printing the banner without them. One
 * or two turns are normally enough.
 */
const TURNS_MAX = 100;

export interface RunFacts {
  readonly version: string;
  readonly config: NodeConfig;
  readonly warnings: readonly string[];
  /** Reads the settings again for a reload. Throws ConfigError if they are invalid. */
  readonly readSettings?: (warn: (warning: string) => void) => NodeConfig;
  /** Called once the node is running. The returned function is called before the node stops. */
  readonly onRunning?: (node: FunkNode, log: Log) => () => void;
}

/** Runs the node, and resolves with the exit code once it has stopped. */
export async function runNode(facts: RunFacts): Promise<number> {
  const { version, config, warnings, readSettings, onRunning } = facts;
  const log = await openLog({
    level: config.logLevel,
    format: config.logFormat,
    isTerminal: process.stderr.isTTY,
    directory: config.logDir,
  });
  const stopRequested = listenForStop(
    process,
    () => performance.now(),
    (code) => process.exit(code),
  );
  exitOnUncaughtErrors(log);
  tuneHeapGrowth();
  for (const warning of warnings) log.say('warn', 'setting', warning);
  const isTerminal = process.stdout.isTTY && process.stderr.isTTY;
  let hasPrintedJoinCommand = false;
  const onSecured = (credential: string | undefined): void => {
    const [gossip, management] = [TAG_EP_SERF, TAG_EP_MANAGEMENT].map((tag) => node.view().endpoints.get(tag));
    if (credential === undefined || gossip === undefined || hasPrintedJoinCommand) return;
    hasPrintedJoinCommand = true;
    void printJoinCommand(log, credential, { config: node.config, gossip, management, isTerminal });
  };
  const logger = interceptSecuredEvent(log, onSecured);
  // Nothing else runs in this process, so a separate thread for the node would only waste memory.
  const asProgram = (settings: NodeConfig): NodeConfig & { readonly attachment: string } => ({
    ...settings,
    thread: settings.thread ?? 'caller',
    attachment: config.waitForApp ? 'required' : 'optional',
  });
  const onReload = (): NodeConfig => {
    const settings = readSettings?.((warning) => log.say('warn', 'setting', warning)) ?? config;
    log.setLevel(settings.logLevel);
    return asProgram(settings);
  };
  // The log covers both sets of a resize, and the `stopped` event gives the exit code.
  const hooks = { logger, onReload, preparesForResize: true, onFailure: () => undefined, [LOGS_EVENTS]: true };
  const node: FunkNode = new FunkNode(asProgram(config), hooks);
  process.on('SIGHUP', () => {
    // SIGHUP is also sent when the program's terminal closes. `listenForStop` handles that case.
    if (!isHangUp()) node.reload().catch((error: unknown) => log.say('error', 'reload', errorMessage(error)));
  });
  using narrator = new Narrator(node, log);
  const ended = new Promise<number>((resolve) => {
    node.subscribe((event) => {
      if (event.kind === 'stopped') resolve(event.exitCode);
    });
  });
  narrator.start();
  let stopTasks: () => void = () => undefined;
  try {
    // A stop signal may arrive before startup is complete.
    const started = node.start();
    const first = await Promise.race([started.then(() => undefined), stopRequested, ended]);
    // A failed start also emits a `stopped` event. Await the start promise to get the underlying error.
    if (typeof first === 'number') await started;
    if (first === undefined) {
      await waitForEndpoints(node);
      log.setNodeId(node.id);
      // The node's address is not final until this point.
      const isSecured = isSecuredNode(node.view());
      for (const warning of configWarnings(node.config, { isSecured })) log.say('warn', 'warning', warning);
      showBanner(log, { version, config: node.config, view: node.view(), dataDir: node.dataDir, isSecured });
      narrator.startLogging();
      const { dataDir } = node;
      if (isTerminal && config.secure && dataDir !== undefined)
        node
          .ready()
          .then(() => import('../../../src/io/offline/local-directories.ts'))
          .then(({ findRootCredential }) => onSecured(findRootCredential(dataDir)))
          .catch((error: unknown) => log.say('debug', 'secured', `no join command: ${errorMessage(error)}`));
      const endRunning = onRunning?.(node, log);
      const send = systemdSender((reason) => log.say('warn', 'systemd', `failed to notify systemd: ${reason}`));
      const stopNotifying = notifySystemd(node, { environment: process.env, pid: process.pid, send });
      stopTasks = () => {
        stopNotifying();
        endRunning?.();
      };
    }
    const cause = first ?? (await Promise.race([stopRequested, ended]));
    stopTasks();
    if (cause === EXIT_DONE || cause === EXIT_NOT_REPLACED) await node.stop();
    if (typeof cause === 'number') return cause;
    log.say('info', 'stopping', `${cause}: leaving the cluster; a second signal exits immediately`);
    narrator.isStopping = true;
    await node.stop();
    // A node that was stopped during startup emits no `stopped` event.
    return await Promise.race([ended, Promise.resolve(EXIT_DONE)]);
  } catch (error) {
    stopTasks();
    log.say('error', 'failed', abbreviated(errorMessage(error)));
    await node.stop().catch((later: unknown) => log.say('error', 'failed', String(later)));
    return exitCodeOf(error);
  }
}

/** Waits until the view contains the node's endpoints, which takes one or two event loop turns after the start. */
async function waitForEndpoints(node: FunkNode): Promise<void> {
  for (let turn = 0; turn < TURNS_MAX && node.view().endpoints.size === 0; turn++) {
    await new Promise((resolve) => setImmediate(resolve));
  }
}

function showBanner(log: Log, facts: StartFacts): void {
  if (log.isText) process.stderr.write(bannerText(facts));
  else log.say('info', 'started', `funknode ${facts.version}`, startFields(facts));
}

/**
 * Logs uncaught errors and exits without leaving the cluster. Entry points catch their own errors, and the loop handles
 * errors from the core, so an error that gets this far may have left the process in an unknown state.
 */
function exitOnUncaughtErrors(log: Log): void {
  const crash = (error: unknown): void => {
    log.say('error', 'broken', errorStack(error));
    process.exit(EXIT_FAILED);
  };
  process.on('uncaughtException', crash);
  process.on('unhandledRejection', crash);
}
