#!/usr/bin/env node
/** The `funknode` program. It parses the command line and runs the command, whose code is loaded on demand. */
import { CommanderError } from 'commander';
import { ConfigError, type NodeConfig } from '../../src/config/node-config.ts';
import { packageVersion } from '../../src/io/package-version.ts';
import { THREAD } from '../../src/io/platform/own-thread.ts';
import { type Arguments, explainNpmOptions, OFFLINE_COMMANDS, readArguments } from './arguments.ts';
import { EXIT_DONE, EXIT_SETTINGS, EXIT_USAGE } from './exit-codes.ts';
import { logsToJournal, withPriority } from './journal.ts';
import { hasLostTerminal } from './signals.ts';
import { configFileFromEnvironment, gatherSettings, resolveSettings, type Settings } from './settings.ts';
import { printProblem } from '../terminal.ts';

async function main(words: readonly string[]): Promise<number> {
  const argv = words[0] === 'help' ? [...words.slice(1), '--help'] : words;
  if (OFFLINE_COMMANDS.includes(argv[0] ?? '')) {
    const { runOffline } = await import('./commands/offline.ts');
    return await runOffline(argv);
  }
  const version = packageVersion();
  let given: Arguments;
  try {
    given = readArguments(argv, version);
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    return error.exitCode === 0 ? EXIT_DONE : EXIT_USAGE;
  }
  if (given.command === 'version') return await print(`${version}\n`);
  if (given.command === 'help' || given.command === 'help-all') {
    const { fullHelp, shortHelp } = await import('./help.ts');
    return await print(given.command === 'help' ? shortHelp() : fullHelp());
  }
  const npmAdvice = explainNpmOptions(process.env);
  if (npmAdvice !== undefined) printProblem(`funknode: ${npmAdvice}`);
  const { flags, environmentPrefix, hasEtcdFileFlag } = given;
  const file = given.configFile ?? configFileFromEnvironment(process.env, environmentPrefix);
  const sources = { flags, environment: process.env, environmentPrefix, file, hasEtcdFileFlag };
  const settings = gatherSettings(sources);
  try {
    if (given.unknown.length > 0) throw new ConfigError([...given.unknown, ...findSettingsProblems(settings)]);
    if (given.command === 'config') return await printConfig(settings, given.json);
    if (given.command === 'seed') {
      const { runSeed } = await import('./commands/seed.ts');
      return await runSeed({ version, settings, ...given.seed });
    }
    const config = resolveSettings(settings);
    const { runNode } = await import('./commands/run.ts');
    const readSettings = (warn: (warning: string) => void): NodeConfig => {
      const next = gatherSettings({ ...sources, isReload: true });
      for (const warning of next.warnings) if (!settings.warnings.includes(warning)) warn(warning);
      return resolveSettings(next);
    };
    const { runWithProgramTasks: runBeside } = await import('./commands/program-tasks.ts');
    return await runBeside(settings, config, (onRunning) =>
      runNode({ version, config, warnings: settings.warnings, readSettings, onRunning }),
    );
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    const lines = error.problems.map((problem) => `funknode: ${problem}`);
    for (const line of lines) printProblem(logsToJournal() ? withPriority('error', line) : line);
    return given.unknown.length > 0 ? EXIT_USAGE : EXIT_SETTINGS;
  }
}

/** Returns all errors in the settings. */
function findSettingsProblems(settings: Settings): readonly string[] {
  try {
    resolveSettings(settings);
    return [];
  } catch (error) {
    if (error instanceof ConfigError) return error.problems;
    throw error;
  }
}

async function printConfig(settings: Settings, asJson: boolean): Promise<number> {
  const { configText } = await import('./commands/config.ts');
  for (const warning of settings.warnings) printProblem(`funknode: ${warning}`);
  return await print(configText(settings, asJson));
}

/** Waits until the text is written, because `process.exit` would truncate output to a pipe. */
async function print(text: string): Promise<number> {
  await new Promise<void>((resolve) => process.stdout.write(text, () => resolve()));
  return EXIT_DONE;
}

// When the output is piped, the reading process may exit first (`funknode config | head`). A failure to write the log
// must not stop the node.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') process.exit(EXIT_DONE);
  throw error;
});
process.stderr.on('error', () => undefined);

THREAD.isOwn = true;
process.exitCode = await main(process.argv.slice(2));
// Node.js resets the terminal on exit, and aborts with a core dump if the terminal has been closed.
if (hasLostTerminal()) process.kill(process.pid, 'SIGKILL');
// Exit explicitly, so that handles left open by libraries do not keep the process running.
process.exit();
