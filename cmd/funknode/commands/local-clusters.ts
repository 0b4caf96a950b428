/** `funknode local`: lists the clusters in this user's default data directories, and resets a stopped one. */
import { rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { unescape as decodeName } from 'node:querystring';
import { createInterface } from 'node:readline/promises';
import { ConfigError } from '../../../src/config/config-error.ts';
import {
  credentialsFor,
  directoriesBelow,
  groupByCluster,
  withStartsBlocked,
} from '../../../src/io/offline/local-directories.ts';
import { runningProcess } from '../../../src/offline.ts';
import { printJson, printLine, printNotice } from '../../terminal.ts';
import { EXIT_DONE, EXIT_USAGE } from '../exit-codes.ts';

interface LocalCluster {
  readonly name: string;
  readonly path: string;
  readonly dataDirs: readonly string[];
}

export async function listLocalClusters(stateHome: string, asJson: boolean): Promise<number> {
  const clusters = await Promise.all(
    findClusters(stateHome).map(async (cluster) => ({ ...cluster, pids: await runningPids(cluster) })),
  );
  if (asJson) printJson(clusters);
  else if (clusters.length === 0) printLine(`There are no clusters in ${join(stateHome, 'funknode')}.`);
  else
    for (const { name, path, dataDirs, pids } of clusters) {
      printLine(`${name}: ${pids.length} of ${dataDirs.length} nodes running, data in ${path}`);
      printClustersWithOneName(dataDirs);
    }
  return EXIT_DONE;
}

/** Prints nothing if the directories belong to one cluster. */
function printClustersWithOneName(dataDirs: readonly string[]): void {
  const groups = groupByCluster(dataDirs);
  if (groups.size < 2) return;
  printLine(`  ${groups.size} different clusters have this name:`);
  for (const [clusterId, paths] of groups) printLine(`    ${clusterId} in ${paths.join(', ')}`);
}

export async function resetLocalCluster(stateHome: string, name: string, isConfirmed: boolean): Promise<number> {
  const cluster = await findStopped(stateHome, name);
  const paths = [...credentialsFor(cluster.dataDirs).map(({ path }) => path), ...cluster.dataDirs];
  printLine('These will be deleted permanently:');
  for (const path of paths) printLine(`  ${path}`);
  printClustersWithOneName(cluster.dataDirs);
  if (!isConfirmed && !(await confirm())) {
    printNotice('Nothing was deleted. To confirm without a prompt, add --yes.');
    return EXIT_USAGE;
  }
  await withStartsBlocked(cluster.path, async () => {
    // A node may have started during the prompt.
    await findStopped(stateHome, name);
    for (const path of paths) rmSync(path, { recursive: true, force: true });
  });
  printLine(`Cluster ${name} has been reset.`);
  return EXIT_DONE;
}

function findClusters(stateHome: string): LocalCluster[] {
  const all = directoriesBelow(stateHome).filter((path) => /^\d+$/.test(basename(path)));
  return [...new Set(all.map((path) => dirname(path)))].map((path) => ({
    name: decodeName(basename(path)),
    path,
    dataDirs: all.filter((dataDir) => dirname(dataDir) === path),
  }));
}

async function findStopped(stateHome: string, name: string): Promise<LocalCluster> {
  const cluster = findClusters(stateHome).find((one) => one.name === name);
  if (cluster === undefined) throw new ConfigError([`there is no local cluster named "${name}": see "funknode local"`]);
  const pids = await runningPids(cluster);
  if (pids.length > 0) throw new ConfigError([`cluster "${name}" is running: stop process ${pids.join(', ')} first`]);
  return cluster;
}

async function runningPids({ dataDirs }: LocalCluster): Promise<number[]> {
  return (await Promise.all(dataDirs.map((path) => runningProcess(path)))).filter((pid) => pid !== undefined);
}

async function confirm(): Promise<boolean> {
  if (!process.stdin.isTTY) return false;
  const reader = createInterface({ input: process.stdin, output: process.stderr });
  try {
    return /^y(?:es)?$/i.test((await reader.question('Continue? [y/N] ')).trim());
  } finally {
    reader.close();
  }
}
