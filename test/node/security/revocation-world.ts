/**
 * Runs the real revocation code, auth store and certificates against a model of gossip and of the log's exclusions, so
 * that days pass at no cost.
 */
import assert from 'node:assert/strict';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { UnknownNodeError } from '../../../src/api/handle-errors.ts';
import type { StoreAccess } from '../../../src/api/store-access.ts';
import { Auth } from '../../../src/core/kv/auth.ts';
import {
  type CertificateAuthority,
  createCa,
  issueCertificate,
  type KeyPair,
  newKeyPair,
} from '../../../src/io/tls/certificate-authority.ts';
import { CurrentIdentity } from '../../../src/io/tls/current-identity.ts';
import { parseCertificate } from '../../../src/io/tls/node-certificates.ts';
import type { PresentedCertificate, TlsMaterial } from '../../../src/io/tls/tls-identity.ts';
import type { MemberId, NodeId } from '../../../src/model/ids.ts';
import type { MemberView, NodeView } from '../../../src/model/node/node-view.ts';
import type { Logger } from '../../../src/model/ports/logger.ts';
import { certificateTags } from '../../../src/node/own-tags.ts';
import { NodeRevocation } from '../../../src/node/security/node-revocation.ts';
import { stub } from '../../core/cluster/fake-context.ts';

export const DAY_MS = 86_400_000;
const DOMAIN = '0123456789abcdef';

export type Role = 'voter' | 'non-voter';

export interface Certificate {
  readonly name: string;
  readonly role: Role;
  readonly since: number;
  readonly keys: KeyPair;
  readonly expiresAt: number;
  readonly material: TlsMaterial;
  readonly presented: PresentedCertificate;
  readonly tags: ReadonlyMap<string, string>;
}

export interface Machine {
  readonly id: NodeId;
  readonly serial: number;
  certificate: Certificate;
  stoppedAt: number | undefined;
  isRemoved: boolean;
}

export class RevocationWorld {
  now: number = Date.UTC(2030, 0);
  readonly auth: Auth = new Auth();
  readonly logged: string[] = [];
  /** The latest machine with each ID. The first one is the leader. */
  readonly machines: Map<string, Machine> = new Map();
  readonly #domain: string | undefined;
  #ca: CertificateAuthority = createCa(DOMAIN, this.now);
  #identity: CurrentIdentity | undefined;
  #serial = 0;

  constructor(isBuiltInCa: boolean) {
    this.#domain = isBuiltInCa ? DOMAIN : undefined;
  }

  rotateCa(): void {
    this.#ca = createCa(DOMAIN, this.now);
    for (const machine of this.machines.values())
      if (!machine.isRemoved) machine.certificate = this.renewed(machine.certificate);
  }

  issue(name: string, role: Role, since: number = this.auth.view.revision, keys: KeyPair = newKeyPair()): Certificate {
    const identity = { kind: 'node', domain: DOMAIN, role, nodeId: name as NodeId, since } as const;
    const certificate = issueCertificate(this.#ca, { identity, publicKey: keys.publicKey, now: this.now });
    const material = { certificate, key: keys.privateKey, authorities: [this.#ca.certificate], domain: this.#domain };
    const tags = certificateTags(material, 0).set('fn.plain', 'refused');
    const presented = parseCertificate(certificate);
    return { name, role, since, keys, expiresAt: this.now + 90 * DAY_MS, material, presented, tags };
  }

  renewed({ name, role, since }: Certificate, keys?: KeyPair): Certificate {
    return this.issue(name, role, since, keys);
  }

  start(id: string, certificate: Certificate): Machine {
    const machine = { id: id as NodeId, serial: ++this.#serial, certificate, stoppedAt: undefined, isRemoved: false };
    this.machines.set(id, machine);
    return machine;
  }

  async remove(machine: Machine): Promise<void> {
    await this.#revocation().remove(machine.id, 'root', async () => {
      await nextTurn();
      if (machine.isRemoved) throw new UnknownNodeError(machine.id, 'it has already been removed');
      machine.isRemoved = true;
    });
  }

  /** Runs the command that the leader has advised for a shared key. */
  async revokeKey({ tags }: Certificate): Promise<void> {
    const operand = `key.${tags.get('fn.cert')?.split('.')[0]}` as NodeId;
    assert(this.logged.some((text) => text.includes(`"funkctl node rm ${operand}"`)));
    await this.#revocation().remove(operand, 'root', () => Promise.reject(new UnknownNodeError(operand, 'unknown')));
  }

  async add(machine: Machine): Promise<void> {
    await this.#revocation().add(machine.id, async () => {
      await nextTurn();
      if (machine.stoppedAt !== undefined) throw new UnknownNodeError(machine.id, 'it is not running');
      machine.isRemoved = false;
    });
  }

  /** Runs the leader's periodic update until it has nothing left to write. */
  async settle(): Promise<void> {
    for (let round = 0; round < 10; round++) {
      const { revision } = this.auth.view;
      await this.#revocation().update();
      if (revision === this.auth.view.revision) return;
    }
    throw new Error(`the records keep changing: ${this.logged.at(-1)}`);
  }

  /** Returns whether the leader treats a connection with this certificate as a node's. */
  accepts({ presented, material }: Certificate): boolean {
    // The TLS handshake rejects a certificate from a previous CA.
    if (material.authorities[0] !== this.#ca.certificate) return false;
    return this.#currentIdentity().identify(presented).identity?.kind === 'node';
  }

  get #leader(): Machine {
    return this.machines.values().next().value as Machine;
  }

  #currentIdentity(): CurrentIdentity {
    const { material } = this.#leader.certificate;
    if (this.#identity?.material !== material) this.#identity = new CurrentIdentity(material);
    this.#identity.setMembers(this.#members());
    this.#identity.shutOut(this.auth.view.shutOut);
    return this.#identity;
  }

  /** Gossip forgets a member a day after it has stopped. */
  #members(): MemberView[] {
    const known = [...this.machines.values()].filter(({ stoppedAt = this.now }) => this.now - stoppedAt < DAY_MS);
    return known.map(({ id, serial, certificate: { tags, role }, stoppedAt, isRemoved }) =>
      stub<MemberView>({
        name: id,
        memberId: `${id}/${serial}` as MemberId,
        address: { host: '127.0.0.1', port: serial },
        status: stoppedAt === undefined ? 'alive' : serial % 2 === 0 ? 'left' : 'failed',
        ...(isRemoved && stoppedAt === undefined && { status: 'left', isRemoved }),
        raft: role === 'voter' && !isRemoved ? 'Voter' : '',
        tags,
      }),
    );
  }

  /** Every operation gets a new instance, as if the leader had just been elected. */
  #revocation(): NodeRevocation {
    const { auth } = this;
    const { id, certificate } = this.#leader;
    const logger: Logger = {
      log: (_level, _event, fields) => void this.logged.push(String(fields?.['text'])),
      child: () => logger,
    };
    const store: Pick<StoreAccess, 'auth' | 'submit'> = {
      get auth() {
        return auth.view;
      },
      submit: (request, respond) => {
        if (request.kind === 'changeAuth') auth.apply(request.change);
        queueMicrotask(() =>
          respond({ kind: 'done', result: { kind: 'auth', auth: auth.view } } as Parameters<typeof respond>[0]),
        );
      },
    };
    return new NodeRevocation({
      handle: { view: () => stub<NodeView>({ id, leader: id, members: this.#members() }) },
      store: store as StoreAccess,
      identity: certificate,
      isExcluded: (node) => this.machines.get(node)?.isRemoved === true,
      logger,
      now: () => this.now,
    });
  }
}
