/**
 * Revokes a node's certificate when the node is removed, and reinstates it when the node is added back, whichever API
 * made the request. It runs on the leader.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { changeAuth, readAuth } from '../../api/access/auth-store.ts';
import { UnknownNodeError } from '../../api/handle-errors.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import type { StoreAccess } from '../../api/store-access.ts';
import { expiryOf, parseCertificate } from '../../io/tls/node-certificates.ts';
import type { TlsIdentity } from '../../io/tls/tls-identity.ts';
import type { AuthView } from '../../model/security/auth.ts';
import { formatEndpoint } from '../../model/endpoint.ts';
import type { NodeId } from '../../model/ids.ts';
import { announcedCertificate, storedRevocations } from '../../model/security/node-certificate.ts';
import type { MemberView } from '../../model/node/node-view.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { namedKey, revokeKeyCommand } from '../../model/cluster/removal.ts';
import { TAG_CLUSTER_ID, TAG_ROLE } from '../../model/gossip/tags.ts';
import type { MembershipChanges } from '../local-node-handle.ts';
import { BuiltInCaPlans, type Holder, OperatorCaPlans, type RevocationPlans, type Step } from './revocation-plans.ts';

/** How long a removed node keeps its certificate so that it can hand over its shards. */
const HAND_OVER_MS = 1_000;
const HAND_OVER_POLL_MS = 20;
/** The maximum number of steps in one update. The rest wait for the next one. */
const STEPS_MAX = 32;

export interface RevocationDependencies {
  readonly handle: Pick<NodeHandle, 'view'>;
  readonly store: StoreAccess;
  readonly identity: Pick<TlsIdentity, 'material'>;
  /** Returns true if the log has excluded the member with this node ID. */
  readonly isExcluded: (node: NodeId) => boolean;
  readonly logger: Logger;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
}

export class NodeRevocation implements MembershipChanges {
  readonly #deps: RevocationDependencies;
  /** The number of changes in progress. While there are any, the log and the revocations may disagree. */
  #changes = 0;
  /** The update in progress. A change waits for it, so that the update cannot overwrite the change's records. */
  #updating: Promise<void> | undefined;

  constructor(deps: RevocationDependencies) {
    this.#deps = deps;
  }

  /** Revokes the certificate after the removal, because the node needs it to give up its vote and its shards. */
  async remove(node: NodeId, by: string, removeMember: () => Promise<unknown>): Promise<void> {
    await this.#change(async () => {
      let unknown: UnknownNodeError | undefined;
      await removeMember().catch((error: unknown) => {
        if (!(error instanceof UnknownNodeError)) throw error;
        unknown = error;
      });
      await this.#untilHandedOver(node);
      const { handle, store, isExcluded } = this.#deps;
      const { auth } = store;
      const member = handle.view().members.find(({ name, memberId }) => name === node && memberId !== undefined);
      const plans = this.#plans(auth);
      const holder = member && this.#holder(member);
      const steps = plans.revokeKey?.(namedKey(node) ?? '', by) ?? [];
      // A retry completes a removal that was interrupted before the revocation.
      const records = this.#isBuiltInCa ? auth.shutOut : storedRevocations(auth.shutOut);
      const mayLackRecord = holder?.isRemoved ?? (isExcluded(node) && !records.some((one) => one.node === node));
      if (unknown === undefined || mayLackRecord) steps.push(...plans.remove(node, by, holder));
      if (unknown !== undefined && steps.length === 0) throw sparedKeyError(node, auth) ?? unknown;
      await this.#commit(steps);
    });
  }

  /** Reinstates the certificate before the node is added, because the node needs it to join. */
  async add(node: NodeId, addMember: (node: NodeId) => Promise<unknown>): Promise<void> {
    const { handle, store } = this.#deps;
    if (handle.view().leader !== handle.view().id) return void (await addMember(node));
    await this.#change(async () => {
      const auth = await readAuth(store);
      const member = this.#runningMember(node, auth);
      const holder = member && this.#holder(member);
      const steps = this.#plans(auth).add(node, holder);
      await this.#commit(steps);
      // A node that is stopped, or that is a new member and does not vote, had only its certificate in the way.
      const isDone = steps.length > 0 && member?.tags.get(TAG_ROLE) !== 'voter' && holder?.isRemoved !== true;
      if (!isDone) await addMember(holder?.node ?? node);
    });
  }

  /**
   * Brings the records up to date. A removal may have been interrupted or stored without a record, a removed member
   * may have renewed its certificate, another member may have taken its name, and certificates may have expired.
   */
  async update(): Promise<void> {
    const { store } = this.#deps;
    if (this.#updating !== undefined || this.#dueSteps(store.auth).length === 0) return;
    this.#updating = readAuth(store).then((auth) => this.#commit(this.#dueSteps(auth)));
    try {
      await this.#updating;
    } finally {
      this.#updating = undefined;
    }
  }

  #dueSteps(auth: AuthView): Step[] {
    const { id, leader, members } = this.#deps.handle.view();
    if (leader !== id || this.#changes > 0) return [];
    // `force-new-cluster` excludes the members of the previous cluster, which keep their certificates.
    const clusterId = members.find(({ name }) => name === id)?.tags.get(TAG_CLUSTER_ID);
    const removed = members.filter((one) => one.tags.get(TAG_CLUSTER_ID) === clusterId && this.#isRemoved(one));
    if (removed.length + storedRevocations(auth.shutOut).length === 0) return [];
    const plans = this.#plans(auth);
    // Pruning comes first, because it makes space in a full store.
    return [...plans.maintain(), ...removed.flatMap((one) => plans.complete(this.#holder(one)))].slice(0, STEPS_MAX);
  }

  async #change(run: () => Promise<void>): Promise<void> {
    this.#changes += 1;
    try {
      await Promise.allSettled([this.#updating]);
      await run();
    } finally {
      this.#changes -= 1;
    }
  }

  async #commit(steps: readonly Step[]): Promise<void> {
    for (const { changes, level, text } of steps) {
      for (const change of changes) await changeAuth(this.#deps.store, change);
      this.#deps.logger.log(level, 'security', { text });
    }
  }

  get #isBuiltInCa(): boolean {
    return this.#deps.identity.material.domain !== undefined;
  }

  #plans(auth: AuthView): RevocationPlans {
    const { handle, identity, now } = this.#deps;
    const { certificate, authorities } = identity.material;
    const holders = handle.view().members.map((member) => this.#holder(member));
    const isClockPlausible = now() < expiryOf(parseCertificate(certificate));
    const state = { holders, auth, authorities, now: isClockPlausible ? now() : undefined };
    return this.#isBuiltInCa ? new BuiltInCaPlans(state) : new OperatorCaPlans(state);
  }

  #holder(member: MemberView): Holder {
    const { name, memberId, address, status, raft, tags } = member;
    return {
      ...announcedCertificate(tags),
      node: name as NodeId,
      member: memberId ?? name,
      address: formatEndpoint(address),
      isPresent: status === 'alive' || status === 'leaving' || raft !== '',
      isRemoved: this.#isRemoved(member),
    };
  }

  #isRemoved({ name, raft, memberId }: MemberView): boolean {
    return raft === '' && memberId !== undefined && this.#deps.isExcluded(name as NodeId);
  }

  /** Returns the running member with this ID or, if it has restarted under a random ID, with its revoked key. */
  #runningMember(node: NodeId, { shutOut }: AuthView): MemberView | undefined {
    const running = this.#deps.handle.view().members.filter((one) => one.status === 'alive' || one.isRemoved === true);
    const records = storedRevocations(shutOut).filter((one) => one.node === node && one.sharing === 'own');
    return (
      running.find(({ name }) => name === node) ??
      running.find(({ tags }) => !this.#isBuiltInCa && records.some(({ key }) => key === announcedCertificate(tags).id))
    );
  }

  async #untilHandedOver(node: NodeId): Promise<void> {
    const ownsShards = (): boolean =>
      this.#deps.handle.view().shardMap?.owners.some((one) => one.node === node) === true;
    for (const deadline = performance.now() + HAND_OVER_MS; ownsShards() && performance.now() < deadline;)
      await sleep(HAND_OVER_POLL_MS);
  }
}

/** Returns the error for the repeated removal of a node whose keys have not all been revoked. */
function sparedKeyError(node: NodeId, { shutOut }: AuthView): UnknownNodeError | undefined {
  const spared = storedRevocations(shutOut).find((one) => one.node === node && one.key !== '' && one.sharing !== 'own');
  return (
    spared &&
    new UnknownNodeError(node, `it is no longer a member; to revoke its key, run ${revokeKeyCommand(spared.key)}`)
  );
}
