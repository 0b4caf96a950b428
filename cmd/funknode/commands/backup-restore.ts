/**
 * `funknode backup`, `restore` and `recover force-new-cluster`: back up the replicated state and create new clusters
 * from it. See raft.md 14, R-4 and R-5.
 */
import { statSync } from 'node:fs';
import type { Command } from 'commander';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import {
  encodeBackup,
  type Inspection,
  inspectDirectory,
  InvalidArgumentError,
  isEtcdSnapshot,
  type Outcome,
  readEtcdSnapshot,
  type StoreSummary,
  verifyBackup,
} from '../../../src/offline.ts';
import {
  copyDirectoryInParts,
  forceNewClusterInParts,
  restoreBackupInParts,
} from '../../../src/io/offline/offline-recovery.ts';
import {
  type BackupSummary,
  storeInParts,
  verifyInParts,
  withBackupInParts,
} from '../../../src/io/storage/backup-store.ts';
import { isNodeId, type NodeId } from '../../../src/model/ids.ts';
import { ConfigError } from '../../../src/config/node-config.ts';
import { DEFAULT_CLUSTER_NAME } from '../../../src/config/options/cluster.ts';
import { PROGRAM_OPTIONS } from '../../../src/config/options/program.ts';
import { Refusal } from '../../../src/config/schema.ts';
import { readUserFile } from '../../../src/io/user-file.ts';
import { convertToEtcd } from './backup-to-etcd.ts';
import { EXIT_DONE, EXIT_USAGE } from '../exit-codes.ts';
import { printLine, printNotice } from '../../terminal.ts';

/** The maximum number of voters. */
const PEERS_MAX = 7;
const PEERS_BYTES_MAX = 65_536;

export const TOKEN_FLOOR_FLAG = [
  '--token-floor <time>',
  'derive the first fencing tokens from this time, such as 2027-01-31T12:00:00Z; default: the current time',
] as const;

export interface ForceOptions {
  readonly tokenFloor?: string;
  readonly yes?: boolean;
  readonly peers?: string;
  readonly from?: string;
}

interface RestoreFlags {
  readonly tokenFloor?: string;
  readonly dataDir: string;
  readonly nodeId?: string;
  readonly clusterName?: string;
  readonly shardHash?: string;
  readonly raiseRevisions?: boolean;
  readonly replace?: boolean;
  readonly peers?: string;
}

export function addBackupVerbs(program: Command, onCode: (code: number) => void): void {
  const backup = program.command('backup').description('save and verify backups of the replicated state');
  backup
    .command('save <data-dir> <file>')
    .description(
      'back up a stopped node, which lacks later writes and may have entries that are not committed; for a running node use funkctl backup',
    )
    .action(async (directory: string, file: string) => {
      const stored = await storeInParts(file, encodeBackup(await copyDirectoryInParts(directory)));
      for (const line of backupLines(stored)) printLine(line);
      onCode(EXIT_DONE);
    });
  backup
    .command('verify <file>')
    .description('verify that a backup or an etcd snapshot is complete and can be restored')
    .action(async (file: string) => {
      const lines = isEtcdSnapshot(file)
        ? storeLines(readEtcdSnapshot(file).etcd)
        : // A pipe can be read only once.
          backupLines(statSync(file).isFile() ? verifyInParts(file, { keepsKeys: true }) : await verifyBackup(file));
      for (const line of lines) printLine(line);
      printLine(`${file} is valid`);
      onCode(EXIT_DONE);
    });
  backup
    .command('to-etcd <backup> <file>')
    .description("convert a backup's key-value store to a snapshot that etcd can restore")
    .action(async (from: string, file: string) => {
      for (const line of storeLines(await convertToEtcd(from, file))) printLine(line);
      onCode(EXIT_DONE);
    });
  program
    .command('restore <file>')
    .description('create a new cluster from a backup or an etcd snapshot, in an empty data directory')
    .requiredOption('--data-dir <path>', 'data directory of the new node; it must be empty')
    .option('--node-id <id>', 'ID of the new node; default: the node ID in the backup, or random for an etcd snapshot')
    .option('--peers <file>', 'JSON file with the IDs of all nodes that are restored from this backup')
    .option(
      '--replace',
      "replace the backup's cluster, which stops for good if its machines return; a backup needs this or --cluster-name",
    )
    .option(
      '--cluster-name <name>',
      `name of the new cluster, for a drill or a staging copy; default: the name in the backup, or ${DEFAULT_CLUSTER_NAME} for an etcd snapshot`,
    )
    .option(
      '--shard-hash <hash>',
      'for an etcd snapshot: key hash of the new cluster, crc64 or murmur3; default: murmur3',
    )
    .option('--raise-revisions', 'start above any revision that the old store reached, without history; the default')
    .option(
      '--no-raise-revisions',
      'for an etcd snapshot that was taken after the last write: keep its revision and history',
    )
    .option(...TOKEN_FLOOR_FLAG)
    .action(async (file: string, flags: RestoreFlags) => {
      const { dataDir, nodeId, peers, clusterName, shardHash, raiseRevisions, replace } = flags;
      if (shardHash !== undefined && shardHash !== 'crc64' && shardHash !== 'murmur3')
        throw new ConfigError([`--shard-hash: ${JSON.stringify(shardHash)} is not crc64 or murmur3`]);
      const own = nodeId === undefined ? undefined : parseNodeId(nodeId, '--node-id');
      const together = peers === undefined ? undefined : readPeers(peers);
      const options = { nodeId: own, peers: together, tokenFloor: parseTokenFloor(flags.tokenFloor) };
      const snapshot = isEtcdSnapshot(file) ? readEtcdSnapshot(file, { clusterName, shardHash }) : undefined;
      const restore = async (source: Parameters<typeof restoreBackupInParts>[1]): Promise<[Outcome, string]> => {
        if (shardHash !== undefined && snapshot === undefined)
          throw new ConfigError([
            `--shard-hash: ${file} is a backup, which keeps its cluster's hash: remove the option`,
          ]);
        if (raiseRevisions === false && snapshot === undefined)
          throw new ConfigError([
            `--no-raise-revisions: ${file} is a backup, whose revisions are always raised: remove the option`,
          ]);
        const restored = await restoreBackupInParts(dataDir, source, {
          ...options,
          raiseRevisions,
          replace,
          clusterName,
        }).catch((error: unknown) => {
          throw error instanceof InvalidArgumentError ? new ConfigError([error.message]) : error;
        });
        return [restored, source.clusterName];
      };
      const [outcome, formerName] = await (snapshot === undefined
        ? withBackupInParts(file, restore)
        : restore(snapshot));
      if (snapshot !== undefined && outcome.kind === 'begun')
        for (const line of storeLines(snapshot.etcd)) printLine(line);
      for (const line of outcomeLines(outcome, dataDir)) printLine(line);
      if (clusterName !== undefined && clusterName !== formerName)
        printLine(
          `start its nodes with --cluster-name ${clusterName}, and with a new secret if the original is secured`,
        );
      if (replace === true) printLine(RESTORE_WARNING);
      if (snapshot !== undefined && raiseRevisions !== false) printLine(RAISED_NOTICE);
      onCode(EXIT_DONE);
    });
}

/** Runs `recover force-new-cluster`, and resolves with the exit code. */
export async function runForceNewCluster(directory: string, flags: ForceOptions): Promise<number> {
  const { yes, peers, from } = flags;
  const tokenFloor = parseTokenFloor(flags.tokenFloor);
  if ((peers === undefined) !== (from === undefined))
    throw new ConfigError(['--peers and --from must be given together']);
  const force = async (shared: Parameters<typeof forceNewClusterInParts>[1]): Promise<Outcome | number> => {
    if (yes === true) return await forceNewClusterInParts(directory, shared, { tokenFloor });
    for (const line of inspectionLines(inspectDirectory(directory))) printLine(line);
    return refuseWithoutYes(
      shared === undefined ? SINGLE_NODE_WARNING : jointRecoveryWarning(shared.peers, shared.backup),
    );
  };
  const together = peers === undefined ? undefined : readPeers(peers);
  // The recovery checks the store's digest while it loads the store, but a dry run does not load it.
  if (yes !== true && from !== undefined && statSync(from, { throwIfNoEntry: false })?.isFile() === true)
    verifyInParts(from, { keepsKeys: true });
  const outcome = await (together === undefined || from === undefined
    ? force(undefined)
    : withBackupInParts(from, (backup) => force({ peers: together, backup })));
  if (typeof outcome === 'number') return outcome;
  for (const line of outcomeLines(outcome, directory)) printLine(line);
  if (outcome.kind === 'begun') printLine(`the old data is in ${directory}/quarantine`);
  return EXIT_DONE;
}

function parseTokenFloor(text: string | undefined): Date | undefined {
  if (text === undefined) return undefined;
  const { schema, meta } = PROGRAM_OPTIONS.tokenFloor;
  if (schema.read(text) instanceof Refusal)
    throw new ConfigError([`--token-floor: ${JSON.stringify(text)} is not ${meta.expected}`]);
  return new Date(text);
}

const RAISED_NOTICE =
  'the revisions were raised and the history was dropped, so a watch that resumes gets a compaction error and must read its keys again';

const MEETING_NOTICE =
  "keep the old machines' addresses in the new nodes' --join, unless mDNS finds them: otherwise the two clusters never meet, and both serve";

const RESTORE_WARNING =
  'if the old cluster still has a leader, do not start from this data, which lacks every write since the backup: start the node with an empty data directory, and it copies the current data';

const SINGLE_NODE_WARNING =
  'This node will be the only voter of a NEW cluster with this state, including entries that may not be committed. Do this on one node only: the one whose last entry has the highest term (break ties by the highest index). Stop every other node of the old cluster first, and start it again only after `funknode recover rejoin`: a node that keeps running may still serve shards.';

function jointRecoveryWarning(peers: readonly NodeId[], backup: BackupSummary): string {
  return `This node will create a NEW cluster with ${peers.join(', ')}, from the state of the backup (up to index ${backup.meta.lastLog.index}) and not from the data above. Run this once on each of them, with the same list and the same backup. Stop every other node of the old cluster first, and start it again only after \`funknode recover rejoin\`: a node that keeps running may still serve shards.`;
}

export function refuseWithoutYes(text: string): number {
  printNotice(text);
  printNotice('Nothing was changed. Add --yes to proceed.');
  return EXIT_USAGE;
}

export function inspectionLines(found: Inspection): string[] {
  const { configuration, founding, last } = found;
  return [
    `node         ${found.nodeId}, stamp ${found.stamp}`,
    `cluster      ${founding?.clusterName ?? 'none'} ${found.clusterId ?? ''}`.trimEnd(),
    `last entry   ${last.index} of term ${last.term}`,
    `committed    ${Math.max(found.commitHint, found.snapshotIndex ?? 0)} or more; ${formatEntryCount(found.uncertain)} may not be committed`,
    `term         ${found.term}`,
    `snapshot     ${found.snapshotIndex ?? 'none'}`,
    `shard map    ${found.shardMapVersion === 0 ? 'none' : `version ${found.shardMapVersion}`}`,
    `voters       ${list(configuration.voters)}`,
    `learners     ${list(configuration.learners)}`,
  ];
}

function formatEntryCount(count: number): string {
  return count === 1 ? '1 entry' : `${count} entries`;
}

function backupLines(backup: BackupSummary): string[] {
  const { meta, takenBy, takenAt, ledBy, uncertain } = backup;
  const led = ledBy === '' ? 'without a leader' : `leader ${ledBy}`;
  return [
    `taken from   ${takenBy} at ${new Date(takenAt).toISOString()}, ${led}`,
    `cluster      ${backup.clusterName} ${meta.clusterId}`,
    `last entry   ${meta.lastLog.index} of term ${meta.lastLog.term}; ${formatEntryCount(uncertain)} may not be committed`,
    `shard map    ${backup.mapVersion === 0 ? 'none' : `version ${backup.mapVersion}`}, ${backup.shardCount} shards`,
    `voters       ${list(meta.configuration.voters)}`,
    `state        ${backup.image.length} bytes`,
  ];
}

function storeLines({ keys, bytes, revision, compacted, leases, users, roles, isAuthEnabled }: StoreSummary): string[] {
  return [
    `keys         ${keys}, ${bytes} bytes`,
    `revision     ${revision}, history from ${compacted}`,
    `leases       ${leases}`,
    `users        ${users}, authentication ${isAuthEnabled ? 'enabled' : 'disabled'}`,
    `roles        ${roles}`,
  ];
}

function outcomeLines(outcome: Outcome, directory: string): string[] {
  if (outcome.kind === 'finished') {
    const { nodeId, clusterId } = outcome.now;
    return [
      `an earlier run was interrupted and has now been completed: ${directory} contains the data for node ${nodeId} in cluster ${clusterId ?? 'none'}`,
    ];
  }
  const { nodeId, clusterId, voters, firstIndex, firstRevision, firstLeader, replaces, uncertain } = outcome;
  const role = voters.length === 1 ? 'the only voter' : `one of the voters (${voters.join(', ')})`;
  const start =
    nodeId === firstLeader
      ? `its log starts at index ${firstIndex} and its revisions start at ${firstRevision}`
      : `it will wait for ${firstLeader}, which will be the first leader`;
  return [
    `node ${nodeId} is ${role} of the new cluster ${clusterId}; ${start}`,
    `it includes ${formatEntryCount(uncertain)} that may not have been committed`,
    ...(replaces === undefined
      ? []
      : [`it replaces cluster ${replaces}: nodes of that cluster stop serving when they see it`, MEETING_NOTICE]),
  ];
}

/** Reads a JSON list of node IDs, such as `["n1", "n3"]`. */
function readPeers(path: string): NodeId[] {
  const problem = `${path}: expected a JSON list of 1 to ${PEERS_MAX} node ids, such as ["n1", "n3"]`;
  const text = readUserFile(path, { bytesMax: PEERS_BYTES_MAX });
  if (typeof text !== 'string') throw new ConfigError([`${path} ${text.problem}`]);
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new ConfigError([`${problem}: ${errorMessage(cause)}`]);
  }
  if (!Array.isArray(value) || value.length === 0 || value.length > PEERS_MAX) throw new ConfigError([problem]);
  const peers = value.map((peer: unknown) => parseNodeId(String(peer), path));
  if (new Set(peers).size < peers.length) throw new ConfigError([`${path} lists a node twice`]);
  return peers;
}

function parseNodeId(text: string, where: string): NodeId {
  if (!isNodeId(text)) throw new ConfigError([`${where}: "${text}" is not a node id`]);
  return text;
}

function list(members: readonly string[]): string {
  return members.join(' ') || 'none';
}
