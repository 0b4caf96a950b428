/**
 * Runs the tasks that the `funknode` program performs alongside its node. They are enabled by options that are not
 * available in the library.
 */
import type { FunkNode } from '../../../src/index.ts';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import type { Log } from '../logging.ts';
import { programOption, type Settings } from '../settings.ts';

/** Called once the node is running. The returned function is called before the node stops. */
export type StartProgramTasks = (node: FunkNode, log: Log) => () => void;

/**
 * Runs the node, unless the options request another action. Resolves with the exit code.
 * @throws {ConfigError}
 */
export async function runWithProgramTasks(
  settings: Settings,
  config: NodeConfig,
  run: (startTasks: StartProgramTasks) => Promise<number>,
): Promise<number> {
  if (programOption(settings, 'signalUpgrade')) {
    const { requestUpgrade } = await import('./upgrade.ts');
    return await requestUpgrade(config);
  }
  // The listener is never removed, because without one, a signal during startup or a second signal would kill the
  // process.
  const upgradeRequested = new Promise<void>((resolve) => process.on('SIGUSR2', () => resolve()));
  if (programOption(settings, 'forceNewCluster')) {
    const { forceOnce } = await import('./forced-start.ts');
    await forceOnce(config, programOption(settings, 'tokenFloor'));
  }
  const cpu = programOption(settings, 'cpuProfileFile');
  const memory = programOption(settings, 'memoryProfileFile');
  const files = { cpu, memory };
  const hasProfile = cpu !== undefined || memory !== undefined;
  const profiles = hasProfile ? await (await import('../profiles.ts')).startProfiling(files) : undefined;
  const objects = await prepareObjects(settings);
  try {
    return await run((node, log) => startBackgroundTasks(node, log, { upgradeRequested, objects }));
  } finally {
    await profiles?.write();
  }
}

type Task = (node: FunkNode, log: Log, signal: AbortSignal) => Promise<void>;

/** Parses the files before the node starts, because parsing a large file would delay its heartbeats. */
async function prepareObjects(settings: Settings): Promise<Task | undefined> {
  const paths = programOption(settings, 'initialObjectConfigFiles');
  const dumpEveryMs = programOption(settings, 'objectsDumpInterval');
  if (paths.length === 0 && dumpEveryMs === undefined) return undefined;
  const [{ readObjects }, { manageObjects: keepObjects }] = await Promise.all([
    import('../object-files.ts'),
    import('../objects.ts'),
  ]);
  const lines: Parameters<Log['say']>[] = [];
  const initial = readObjects(paths, { say: (...line) => void lines.push(line) });
  const directory = programOption(settings, 'homeDir') ?? '.';
  return (node, log, signal) => {
    for (const line of lines) log.say(...line);
    return keepObjects(node, log, { initial, dumpEveryMs, directory, signal });
  };
}

function startBackgroundTasks(
  node: FunkNode,
  log: Log,
  { upgradeRequested, objects }: { readonly upgradeRequested: Promise<void>; readonly objects: Task | undefined },
): () => void {
  const ended = new AbortController();
  const failed = (error: unknown): void => {
    if (!ended.signal.aborted) log.say('error', 'program', errorMessage(error));
  };
  upgradeRequested
    .then(async () => {
      const { stopWhenPermitted } = await import('./upgrade.ts');
      if (!ended.signal.aborted) await stopWhenPermitted(node, log, ended.signal);
    })
    .catch(failed);
  objects?.(node, log, ended.signal).catch(failed);
  return () => ended.abort();
}
