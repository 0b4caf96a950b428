/** A CA for tests, which issues an identity to a node or a user in a millisecond or two. */
import {
  type CertificateAuthority,
  createCa,
  issueCertificate,
  newDomain,
  newKeyPair,
} from '../../../src/io/tls/certificate-authority.ts';
import { CurrentIdentity } from '../../../src/io/tls/current-identity.ts';
import type { TlsMaterial } from '../../../src/io/tls/tls-identity.ts';
import type { Identity } from '../../../src/model/security/identity.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { NodeKind } from '../../../src/model/node/node-state.ts';

export interface TestCertificateOptions {
  /**
   * The time of issue in milliseconds since the Unix epoch, which defaults to the current time. The certificate is
   * backdated by one day.
   */
  readonly now?: number;
  /** The validity period, which defaults to 90 days. Use -1,000 for an expired certificate. */
  readonly lifetimeMs?: number;
  readonly hosts?: readonly string[];
}

export class TestAuthority {
  readonly domain: string;
  readonly authority: CertificateAuthority;

  /** Pass another CA's domain to create a CA that impersonates it. */
  constructor(domain: string = newDomain(), former?: CertificateAuthority) {
    this.domain = domain;
    this.authority = createCa(domain, Date.now(), former);
  }

  /** Returns the CA that replaces this one in a rotation. */
  next(): TestAuthority {
    return new TestAuthority(this.domain, this.authority);
  }

  node(nodeId: string, role: NodeKind = 'voter', options: TestCertificateOptions = {}): CurrentIdentity {
    return new CurrentIdentity(
      this.material({ kind: 'node', domain: this.domain, role, nodeId: nodeId as NodeId }, options),
    );
  }

  user(user: string, options: TestCertificateOptions = {}): CurrentIdentity {
    return new CurrentIdentity(this.material({ kind: 'user', domain: this.domain, user }, options));
  }

  material(identity: Identity, { now = Date.now(), ...options }: TestCertificateOptions = {}): TlsMaterial {
    const { privateKey, publicKey } = newKeyPair();
    return {
      certificate: issueCertificate(this.authority, { identity, publicKey, now, ...options }),
      key: privateKey,
      authorities: [this.authority.certificate],
      domain: this.domain,
    };
  }
}
