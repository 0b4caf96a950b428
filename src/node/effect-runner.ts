/** Performs a turn's effects on sockets, connections and the disk, and posts the results back as inputs. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { assert, unreachable } from '../base/assert.ts';
import type { ClusterEffect, ClusterInput } from '../core/cluster/messages.ts';
import { type Endpoint, formatEndpoint, parseEndpoint } from '../model/endpoint.ts';
import type { AbandonedCluster } from '../model/cluster/abandoned-cluster.ts';
import { type ClusterId, isClusterId, type LogIndex, type DataId } from '../model/ids.ts';
import { formatLocation, type NodeLocation, parseLocation } from '../model/node/node-location.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { LogStore } from '../model/ports/log-store.ts';
import type { GossipSockets } from '../io/transport/bind.ts';
import { DiskFailedError, StorageFullError, StoreBrokenError, StoreClosedError } from '../io/storage/disk-errors.ts';
import { writeDurably } from '../io/storage/durable-files.ts';
import type { EtcdLink } from '../io/etcd-client/etcd-link.ts';
import { writeKeyringFile } from '../io/storage/keyring-file.ts';
import { StateWriter } from '../io/storage/state-writer.ts';
import { encodeYielded, YIELDED_FILE } from '../io/storage/yielded-file.ts';
import type { Logger } from '../model/ports/logger.ts';
import type { IoEffect, Performer } from './node-loop.ts';
import type { PeerLinks } from '../io/transport/peer-links.ts';
import { isPortRefused } from '../io/transport/port-refusal.ts';
import type { UdpSocket } from '../io/transport/udp-socket.ts';
import { EXIT_FAILED, EXIT_NO_DESCRIPTORS, isOutOfDescriptors } from '../model/node/exit-codes.ts';

/**
 * The file that stores the other nodes' gossip addresses, so that this node can find them again after a restart. It has
 * one `host:port` per line, followed by one line for each {@link NodeLocation}.
 */
const PEERS_FILE = 'PEERS';
const FOLLOWED_FILE = 'FOLLOWED';

/** Returns the gossip addresses that a previous run saved, or an empty list if there are none. */
export async function readPeers(directory: string | undefined): Promise<Endpoint[]> {
  return (await readPeerLines(directory)).flatMap((line) => parseEndpoint(line) ?? []);
}

/** Returns where the other nodes were during a previous run. */
export async function readLocations(directory: string | undefined): Promise<NodeLocation[]> {
  return (await readPeerLines(directory)).flatMap((line) => parseLocation(line) ?? []);
}

async function readPeerLines(directory: string | undefined): Promise<string[]> {
  if (directory === undefined) return [];
  return (await readFile(join(directory, PEERS_FILE), 'utf8').catch(() => '')).split('\n');
}

/** Returns the cluster that a previous run belonged to, if it is known. */
export async function readFollowed(directory: string | undefined): Promise<ClusterId | undefined> {
  if (directory === undefined) return undefined;
  const text = (await readFile(join(directory, FOLLOWED_FILE), 'utf8').catch(() => '')).trimEnd();
  return isClusterId(text) ? text : undefined;
}

type StorageEffect = Extract<
  ClusterEffect,
  { kind: 'persist' | 'saveSnapshot' | 'installSnapshot' | 'snapshotPart' | 'identify' | 'resetLog' }
>;

export interface IoDependencies {
  readonly gossip: GossipSockets;
  /** The liveness socket, or undefined on a node that does not take part in liveness checks. */
  readonly liveness: UdpSocket | undefined;
  readonly links: PeerLinks;
  readonly logger: Logger;
  /** The connection to a standalone etcd, if one holds the log. */
  readonly etcd: EtcdLink | undefined;
  /** The file that gossip keyring changes are saved to, if any. */
  readonly keyringFile: string | undefined;
  /** Returns this node's data directory, or undefined for in-memory storage. */
  dataDir(): string | undefined;
  log(): LogStore;
  /** Sets the data aside and opens an empty store. Resolves with the new data ID. */
  resetLog(abandoned: AbandonedCluster | undefined): Promise<DataId>;
  post(input: ClusterInput): void;
  stop(reason: string, exitCode: number): void;
}

export class EffectRunner implements Performer {
  readonly #deps: IoDependencies;
  #savedKeyring: Promise<void> = Promise.resolve();
  readonly #writers: Map<string, StateWriter<string>> = new Map();

  constructor(deps: IoDependencies) {
    this.#deps = deps;
  }

  perform(effect: IoEffect): void {
    const { gossip, liveness, links, etcd } = this.#deps;
    switch (effect.kind) {
      case 'sendDatagram':
        (effect.channel === 'gossip' ? gossip.udp : liveness)?.send(effect.to, effect.bytes);
        return;
      case 'openStream':
        gossip.tcp.open(effect.stream, effect.to);
        return;
      case 'sendStream':
        gossip.tcp.send(effect.stream, effect.bytes);
        return;
      case 'closeStream':
        gossip.tcp.close(effect.stream);
        return;
      case 'holdStream':
        gossip.tcp.hold(effect.stream);
        return;
      case 'tryPort':
        void isPortRefused(effect, gossip.udp.local.host).then((isRefused) =>
          this.#deps.post({ kind: 'portTried', sequence: effect.sequence, isRefused }),
        );
        return;
      case 'sendPeer':
        links.gather(effect.to, effect.endpoint, effect.bytes, effect.when, effect.isUrgent);
        return;
      case 'watchExit':
        links.exits.watch(effect.exit.connections, (hasEnded) =>
          this.#deps.post({ kind: 'exitWatched', exit: effect.exit, hasEnded }),
        );
        return;
      case 'persist':
        // Send to the peers first, because replicating to their disks takes longer than the local write.
        links.flush();
        this.#useStorage(effect);
        return;
      case 'saveSnapshot':
      case 'installSnapshot':
      case 'snapshotPart':
      case 'identify':
      case 'resetLog':
        this.#useStorage(effect);
        return;
      case 'rememberPeers':
        this.#remember(
          PEERS_FILE,
          [...effect.gossip.map(formatEndpoint), ...effect.locations.map(formatLocation), ''].join('\n'),
        );
        return;
      case 'rememberCluster':
        this.#remember(FOLLOWED_FILE, `${effect.clusterId}\n`);
        return;
      case 'rememberYielded':
        this.#remember(YIELDED_FILE, effect.yielded === undefined ? '' : encodeYielded(effect.yielded));
        return;
      case 'saveKeyring':
        this.#saveKeyring(effect);
        return;
      case 'etcd':
        assert(etcd !== undefined, 'a node without an etcd backend must not send etcd requests');
        etcd.perform(effect.request);
        return;
      case 'stop':
        this.#deps.stop(effect.reason, effect.exitCode);
        return;
      default:
        unreachable(effect);
    }
  }

  /** Makes a last attempt to write the files that are not saved yet. */
  async close(): Promise<void> {
    await Promise.all([...this.#writers.values()].map((writer) => writer.close()));
  }

  flush(): void {
    this.#deps.links.flush();
  }

  /**
   * Stops the node after a storage failure. The core would report any failure as a disk failure, so failures with other
   * causes bypass the core.
   */
  onStorageFailure(error: unknown): void {
    const reason = errorMessage(error);
    if (error instanceof DiskFailedError && isOutOfDescriptors(error.errno))
      this.#deps.stop(reason, EXIT_NO_DESCRIPTORS);
    else if (error instanceof StoreBrokenError) this.#deps.stop(reason, EXIT_FAILED);
    else this.#deps.post({ kind: 'persistFailed', reason });
  }

  #useStorage(effect: StorageEffect): void {
    this.#store(effect).then(
      (input) => this.#deps.post(input),
      (error: unknown) => {
        // If there is no space for a snapshot, the only consequence is a longer log (raft.md 11.6).
        if (error instanceof StorageFullError && effect.kind === 'saveSnapshot')
          this.#deps.post({ kind: 'snapshotRefused', reason: error.message });
        else if (error instanceof StorageFullError && effect.kind === 'installSnapshot')
          this.#deps.post({ kind: 'installRefused', reason: error.message });
        // The log may be closed while a part is on its way, to be replaced by an empty one.
        else if (!(error instanceof StoreClosedError && effect.kind === 'snapshotPart')) this.onStorageFailure(error);
      },
    );
  }

  #saveKeyring({ save, keys }: Extract<ClusterEffect, { kind: 'saveKeyring' }>): void {
    const { keyringFile } = this.#deps;
    assert(keyringFile !== undefined, 'a node without a keyring file must not save a keyring');
    // Serialize the writes, so that the file ends up with the latest change.
    this.#savedKeyring = this.#savedKeyring
      .then(() => writeKeyringFile(keyringFile, keys))
      .then(
        () => this.#deps.post({ kind: 'keyringSaved', save, error: undefined }),
        (error: unknown) => this.#deps.post({ kind: 'keyringSaved', save, error: errorMessage(error) }),
      );
  }

  /** Saves a file in the background. Without `YIELDED`, a stopped cluster would serve again after a restart. */
  #remember(name: string, text: string): void {
    const directory = this.#deps.dataDir();
    if (directory === undefined) return;
    const path = join(directory, name);
    const writer =
      this.#writers.get(path) ??
      new StateWriter<string>(
        (value) => writeDurably(path, value),
        (error) =>
          this.#deps.logger.log('warn', 'storage', { text: `failed to write ${path}: ${errorMessage(error)}` }),
      );
    this.#writers.set(path, writer);
    writer.save(text);
  }

  async #store(effect: StorageEffect): Promise<ClusterInput> {
    const log = this.#deps.log();
    switch (effect.kind) {
      case 'persist':
        await log.persist(effect.batch);
        return { kind: 'persisted', batchSeq: effect.batch.batchSeq };
      case 'saveSnapshot':
        await log.saveSnapshot(effect.meta, effect.draft ?? effect.bytes, effect.keepFrom);
        return { kind: 'snapshotSaved', meta: effect.meta, firstIndex: effect.keepFrom as LogIndex };
      case 'installSnapshot':
        await log.installSnapshot(effect.meta, effect.draft ?? effect.bytes);
        return { kind: 'snapshotInstalled', meta: effect.meta };
      case 'snapshotPart':
        return { kind: 'snapshotPartDone', id: effect.id, bytes: await log.snapshotPart(effect.request) };
      case 'identify':
        await log.identify(effect.clusterId);
        return { kind: 'identified', clusterId: effect.clusterId };
      case 'resetLog':
        return { kind: 'logReset', dataId: await this.#deps.resetLog(effect.abandoned) };
      default:
        return unreachable(effect);
    }
  }
}
