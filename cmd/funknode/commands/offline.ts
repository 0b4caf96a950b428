/**
 * `funknode wal`, `snap`, `recover`, `backup`, `restore` and `local`: commands that operate on the data directory of a
 * stopped node. Only `restore` and the commands that take `--yes` modify the directory. See raft.md 14.
 */
import { existsSync } from 'node:fs';
import { Command, CommanderError } from 'commander';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import {
  adminCredential,
  newRootPassword,
  type BatchDump,
  FormatFault,
  inspectDirectory,
  describeEntry,
  requireNodeData,
  type SegmentDump,
  setAside,
  StorageError,
  verifySnapshots,
  walDump,
} from '../../../src/offline.ts';
import { storeCredential, writeCredential } from '../../../src/io/tls/credential-file.ts';
type LogRecord = Exclude<BatchDump['records'], FormatFault>[number];
import { thisHost } from '../../../src/config/host-interface.ts';
import { ConfigError } from '../../../src/config/node-config.ts';
import { EXIT_DONE, EXIT_USAGE, exitCodeOf } from '../exit-codes.ts';
import {
  addBackupVerbs,
  runForceNewCluster,
  type ForceOptions,
  inspectionLines,
  refuseWithoutYes,
  TOKEN_FLOOR_FLAG,
} from './backup-restore.ts';
import { onlyVoterDirectory, DATA_DIRECTORY_HINT } from './default-directories.ts';
import { listLocalClusters, resetLocalCluster } from './local-clusters.ts';
import { abbreviated } from '../../../src/model/text/printed-text.ts';
import { printJson, printLine, printNotice, printProblem } from '../../terminal.ts';
import { withoutArguments } from '../../usage-errors.ts';

const EXIT_DAMAGED = 65;
/** The maximum number of bytes to print from an entry's data. */
const DATA_SHOWN = 24;

/** A summary of the recovery procedures in recovery.md. */
const PROCEDURES = `
If voters are only stopped, start them with their data. "funkctl status" names their machines.

If one node's data is lost or damaged, and the rest of its cluster has a leader:
  Run "funknode recover rejoin DATA_DIR --yes" and start the node. It rejoins as a new member.
  Nothing is lost. Do not restore a backup, which would create a second cluster.

If the data of a majority of the voters is permanently lost (so are writes that only they had):
  1. Stop all remaining nodes, and run "funknode recover inspect DATA_DIR" on each.
  2. Choose the node whose last entry has the highest term; break ties by the highest index. On that
     node only, run "funknode recover force-new-cluster DATA_DIR --yes" and start it.
  3. On each other node, run "funknode recover rejoin DATA_DIR --yes" and start it with --join.

If you have saved a stopped cluster's keys in keys.json:
  Delete unwanted entries first: a copied lock never expires, and keys from a backup may have
  been deleted since. Then run this on a node of the other cluster. Existing keys keep their values.
    node -e 'for (const { key, valueBase64 } of require("./keys.json").kvs)
      child_process.spawnSync("funkctl", ["kv", "cas", "--expect-absent", "--", key, "-"],
        { input: Buffer.from(valueBase64, "base64"), stdio: ["pipe", "inherit", "inherit"] })'

If the cluster with the right data has stopped for another one (whose data is then lost):
  Follow the same steps with the nodes of both, and choose a node of the stopped cluster in step 2.

If no node has usable data (every write since the backup is lost):
  Stop all nodes, and run "funknode restore FILE --data-dir EMPTY_DIR --replace" on one.
  --replace stops the old cluster if it returns. For a drill, pass another --cluster-name instead.

If all credentials for a secured cluster are lost:
  Run "funknode recover admin DATA_DIR" as the user that runs a voter, or as root.

If the root user's password is lost:
  Run "funknode recover root-password DATA_DIR" on any voter, then restart that node.
`;

/** Runs an offline command and resolves with the exit code. */
export async function runOffline(argv: readonly string[]): Promise<number> {
  let code: number = EXIT_DONE;
  const program = new Command('funknode')
    .configureHelp({ helpWidth: 100 })
    .configureOutput({ outputError: (message, write) => write(abbreviated(withoutArguments(message))) })
    .exitOverride();
  const act = <T, F = string>(work: (directory: F, options: T) => number | Promise<number>) => {
    return async (directory: F, options: T): Promise<void> => {
      code = await work(directory, options);
    };
  };
  const wal = program.command('wal').description('inspect the write-ahead log (Raft log) of a data directory');
  const dump = wal
    .command('dump <data-dir>')
    .description('print all batches and records')
    .option('--json', 'print JSON');
  dump.action(act<Options>((directory, { json }) => dumpWal(directory, json === true)));
  wal.command('verify <data-dir>').description('verify that a node can start from this log').action(act(verifyWal));
  const snap = program.command('snap').description('inspect the snapshots of a data directory');
  snap.command('verify <data-dir>').description('verify the checksums of all snapshots').action(act(verifySnap));
  const recover = program
    .command('recover')
    .description('recover a node or a cluster after losing data, quorum or credentials')
    .addHelpText('after', PROCEDURES);
  const inspect = recover
    .command('inspect <data-dir>')
    .description('print the identity, last entry and voters of this node');
  inspect
    .option('--json', 'print JSON')
    .action(act<Options>((directory, { json }) => inspectAndPrint(directory, json === true)));
  const rejoin = recover
    .command('rejoin <data-dir>')
    .description('move the data to quarantine/, so that the node rejoins as a new member');
  rejoin.option('--yes', 'confirm the change').action(act(runRejoin));
  const force = recover.command('force-new-cluster <data-dir>');
  force
    .description("create a new cluster from this node's state, with this node as the only voter")
    .option('--yes', 'confirm the change');
  force.option('--peers <file>', 'JSON file with the IDs of all initial voters; use the same file on each');
  force.option('--from <backup>', 'with --peers: a backup of the most up-to-date voter; use the same file on each');
  force.option(...TOKEN_FLOOR_FLAG);
  force.action(act<ForceOptions>(runForceNewCluster));
  const admin = recover.command('admin [data-dir]');
  admin
    .description('issue a new root credential for a secured cluster; the node may be running')
    .addHelpText(
      'after',
      `\nThe data directory can be omitted if there is only one default data directory. To find it:\n${DATA_DIRECTORY_HINT.replace('; ', ';\n')}.`,
    )
    .option('--output <file>', 'write the credential to this file (default: in ~/.config/funkctl)');
  admin.action(act<AdminOptions, string | undefined>(createAdminCredential));
  const password = recover.command('root-password <data-dir>');
  password.description('generate a new password for the root user; it takes effect when this node restarts');
  password.action(
    act((directory) => {
      printLine(newRootPassword(directory));
      return EXIT_DONE;
    }),
  );
  const local = program.command('local').description('list or reset the clusters in the default data directories');
  const list = local.command('list', { isDefault: true }).description("list this user's local clusters");
  list.option('--json', 'print JSON');
  list.action(act<unknown, Options>(({ json }) => listLocalClusters(thisHost().stateHome, json === true)));
  const reset = local.command('reset <cluster-name>').description("delete a stopped cluster's data and credentials");
  reset.option('--yes', 'do not prompt for confirmation');
  reset.action(act<Options>((name, { yes }) => resetLocalCluster(thisHost().stateHome, name, yes === true)));
  addBackupVerbs(program, (result) => {
    code = result;
  });
  try {
    await program.parseAsync(argv, { from: 'user' });
  } catch (error) {
    if (error instanceof CommanderError) {
      if (error.code === 'commander.missingArgument' && error.message.includes('data-dir'))
        printNotice(`${DATA_DIRECTORY_HINT}`);
      return error.exitCode === 0 ? EXIT_DONE : EXIT_USAGE;
    }
    const problems = error instanceof ConfigError ? error.problems : [errorMessage(error)];
    for (const problem of problems) printProblem(`funknode: ${problem}`);
    return exitCodeOf(error);
  }
  return code;
}

interface AdminOptions {
  readonly output?: string;
}

interface Options {
  readonly json?: boolean;
  readonly yes?: boolean;
}

/** Throws if the directory is missing, which would otherwise look like an empty, valid log. */
function requireDirectory(directory: string): void {
  if (!existsSync(directory)) throw new ConfigError([`directory ${directory} does not exist`]);
}

function dumpWal(directory: string, asJson: boolean): number {
  requireDirectory(directory);
  const { segments, verdict } = walDump(directory);
  if (asJson) {
    for (const { file, batches } of segments)
      for (const { offset, header, records } of batches)
        printJson(
          {
            file,
            offset,
            header,
            records: records instanceof FormatFault ? records : records.map(toPrintableRecord),
          },
          'line',
        );
  } else for (const segment of segments) for (const line of segmentLines(segment)) printLine(line);
  return reportVerdict(verdict instanceof StorageError ? verdict : undefined, directory);
}

function* segmentLines({ file, size, header, batches }: SegmentDump): Generator<string> {
  yield `${file}: ${size} bytes, ${batches.length} batches`;
  if (header === 'newer') yield '  its header was written by a newer version of funknode';
  else if (header instanceof FormatFault) yield `  its header is damaged at byte ${header.offset}: ${header.reason}`;
  else yield `  segment ${header.segment}, first index ${header.firstIndex}, term ${header.hardState.term}`;
  for (const batch of batches) yield* batchLines(batch);
}

function* batchLines({ offset, header, records }: BatchDump): Generator<string> {
  yield `  @${offset} batch ${header.sequence}: ${header.recordCount} records, ${header.payloadSize} bytes`;
  if (records instanceof FormatFault) yield `    damaged at byte ${records.offset}: ${records.reason}`;
  else for (const record of records) yield `    ${JSON.stringify(toPrintableRecord(record))}`;
}

/**
 * Prepares a record for printing. It adds a decoded description of log entries, formats other bytes as hexadecimal, and
 * truncates long values.
 */
function toPrintableRecord(record: LogRecord): unknown {
  const means = record.kind === 'entry' ? describeEntry(record.entry) : undefined;
  return JSON.parse(
    JSON.stringify(means === undefined ? record : { ...record, means }, (_key, value: unknown) => {
      if (!(value instanceof Uint8Array)) return value;
      const hex = Buffer.from(value.subarray(0, DATA_SHOWN)).toString('hex');
      return value.length <= DATA_SHOWN ? hex : `${hex}… (${value.length} bytes)`;
    }),
  );
}

function verifyWal(directory: string): number {
  requireDirectory(directory);
  const { segments, verdict } = walDump(directory);
  const batches = segments.reduce((sum, segment) => sum + segment.batches.length, 0);
  printLine(`${directory}: ${segments.length} segments, ${batches} batches`);
  return reportVerdict(verdict instanceof StorageError ? verdict : undefined, directory);
}

function reportVerdict(storageError: StorageError | undefined, directory: string): number {
  if (storageError === undefined) {
    printLine(`${directory} is valid: a node can start with it`);
    return EXIT_DONE;
  }
  printProblem(`funknode: ${storageError.message}`);
  return EXIT_DAMAGED;
}

function verifySnap(directory: string): number {
  requireDirectory(directory);
  const verdicts = verifySnapshots(directory);
  if (verdicts.length === 0) printLine(`${directory} has no snapshot`);
  for (const { file, bytes, result } of verdicts) {
    if (result instanceof FormatFault) printNotice(`${file}: damaged at byte ${result.offset}: ${result.reason}`);
    else
      printLine(`${file}: ${bytes} bytes, valid, up to index ${result.lastLog.index} of term ${result.lastLog.term}`);
  }
  return verdicts.some(({ result }) => result instanceof FormatFault) ? EXIT_DAMAGED : EXIT_DONE;
}

function inspectAndPrint(directory: string, asJson: boolean): number {
  const found = inspectDirectory(directory);
  if (asJson) printJson(found, 'line');
  else for (const line of inspectionLines(found)) printLine(line);
  return EXIT_DONE;
}

function createAdminCredential(directory: string | undefined, { output }: AdminOptions): number {
  const credential = adminCredential(directory ?? onlyVoterDirectory(thisHost().stateHome));
  if (output !== undefined) writeCredential(credential, output);
  const path = output ?? storeCredential(credential);
  printLine(`the credential for user ${credential.user} in cluster ${credential.clusterName} is in ${path}`);
  return EXIT_DONE;
}

async function runRejoin(directory: string, { yes }: Options): Promise<number> {
  requireNodeData(directory);
  if (yes !== true) {
    return refuseWithoutYes(
      `The data in ${directory} will be moved to its subdirectory quarantine/, and the node will rejoin as a new member. The cluster will lose any data that exists only on this node.`,
    );
  }
  const { path, nodeId } = await setAside(directory);
  const name =
    nodeId === undefined ? 'its id could not be read, so specify it with --node-id' : `it will keep the ID ${nodeId}`;
  printLine(`the data is in ${path}; the node will join as a new member the next time it starts: ${name}`);
  return EXIT_DONE;
}
