/**
 * Renews a node's certificate halfway through its lifetime. A voter signs its own certificate. Other nodes request one
 * from a voter, authenticating with their current certificate.
 */
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { backoffMs } from '../../base/backoff.ts';
import type { IssuedCertificate } from '../../client/certificate-request.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import type { NodeHandle } from '../../api/node-handle.ts';
import { ClockSteps } from '../../io/clock-steps.ts';
import { CERTIFICATE_LIFETIME_MS, BACKDATE_MS } from '../../io/tls/certificate-authority.ts';
import { signerOf } from '../../io/tls/ca-rotation.ts';
import { parseCertificateIdentity } from '../../io/tls/identity-directory.ts';
import type { TlsMaterial } from '../../io/tls/tls-identity.ts';
import type { Logger } from '../../model/ports/logger.ts';
import { requestCertificateFromVoter } from './certificate-by-voter.ts';
import { hostsOf, type NodeSecurity, ownCertificate } from './open-security.ts';
import { errorMessage } from '../../model/text/error-text.ts';

/** The maximum timer duration. Capping it ensures that a clock that is being slewed is followed. */
const CHECK_INTERVAL_MS_MAX = 300_000;
/** A certificate that was issued by a wrong clock locks the node out until it notices the correction. */
const CLOCK_POLL_MS = 2_000;
const RETRY_MS_MIN = 100;
/** The longest back-off while the certificate is not valid. */
const RETRY_MS_MAX = 10_000;
/** The back-off for a certificate that lacks one of the node's addresses. The node may not have met a voter yet. */
const ADDRESS_RETRY_MS = 1_000;
const ADDRESS_RETRY_MS_MAX = 30_000;

export interface RenewalDependencies {
  readonly security: NodeSecurity;
  readonly handle: Pick<NodeHandle, 'view'>;
  /** Returns the configuration, including the node's current addresses. */
  readonly config: () => NodeConfig;
  readonly logger: Logger;
  /** Returns the current time in Unix milliseconds. */
  readonly now: () => number;
  /**
   * The lifetime for certificates that a voter signs for itself. A certificate with a longer lifetime is renewed as if
   * it had this lifetime.
   */
  readonly lifetimeMs?: number | undefined;
}

export class CertificateRenewal implements Disposable {
  readonly #deps: RenewalDependencies;
  readonly #stop: AbortController = new AbortController();
  readonly #clockPoll: NodeJS.Timeout;
  #timer: NodeJS.Timeout | undefined;
  #logged = '';
  /** The number of renewals that have failed in a row. */
  #failures = 0;
  /** Whether the certificate was renewed since the clock was last set. */
  #isRenewed = false;
  /** The number of attempts to get a certificate for new addresses, or undefined if none is needed. */
  #addressAttempts: number | undefined;
  /** The CA that must sign the certificate. It is specified because a lagging voter would sign with the previous CA. */
  #signer: string | undefined;
  #since: number | undefined;
  #pendingRenewal: Promise<boolean> = Promise.resolve(true);

  constructor(deps: RenewalDependencies) {
    this.#deps = deps;
    const steps = new ClockSteps(deps.now);
    this.#clockPoll = setInterval(() => steps.take() && this.#onClockSet(), CLOCK_POLL_MS).unref();
    this.checkAddresses();
  }

  /** Schedules a renewal, which is retried until it succeeds, if the certificate lacks one of the node's addresses. */
  checkAddresses(): void {
    const certificate = new X509Certificate(this.#deps.security.identity.material.certificate);
    const isMissing = (host: string): boolean => isIP(host) !== 0 && certificate.checkIP(host) === undefined;
    const lacksName = (name: string): boolean => certificate.checkHost(name) === undefined;
    const config = this.#deps.config();
    if (hostsOf(config).some(isMissing) || config.consoleName.some(lacksName)) this.#addressAttempts = 0;
    this.#schedule();
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
    clearInterval(this.#clockPoll);
    clearTimeout(this.#timer);
  }

  /**
   * Renews the certificate immediately, because it is due or a new CA is signing. Resolves with false if the renewal
   * must be retried.
   */
  renew(signer?: string): Promise<boolean> {
    this.#signer = signer ?? this.#signer;
    // Serialize renewals, because if two ran concurrently, the older certificate could be installed last.
    this.#pendingRenewal = this.#pendingRenewal.then(() => this.#renew());
    return this.#pendingRenewal;
  }

  /** Renews the certificate with a new `since`. The node must have the CA's key. */
  renewSince(since: number): Promise<boolean> {
    this.#since = since;
    return this.renew();
  }

  #onClockSet(): void {
    this.#failures = 0;
    this.#isRenewed = false;
    this.#schedule();
  }

  async #renew(): Promise<boolean> {
    clearTimeout(this.#timer);
    const { security, logger } = this.#deps;
    try {
      const { certificate, key } = await this.#obtainCertificate();
      if (this.#stop.signal.aborted) return false;
      // The trusted CAs may have changed in the meantime.
      const material = { ...security.identity.material, certificate, key };
      security.directory?.renew(material);
      security.identity.replace(material);
      const text = `renewed this node's certificate; it is valid until ${new X509Certificate(material.certificate).validTo}`;
      logger.log('info', 'security', { text });
      this.#logged = '';
      this.#failures = 0;
      this.#isRenewed = true;
      this.#addressAttempts = undefined;
      this.#schedule();
      return true;
    } catch (error) {
      if (this.#stop.signal.aborted) return false;
      this.#failures += 1;
      if (this.#addressAttempts !== undefined) this.#addressAttempts += 1;
      const { validTo } = new X509Certificate(security.identity.material.certificate);
      const text = `this node's certificate expires on ${validTo} and cannot be renewed yet: ${errorMessage(error)}`;
      if (text !== this.#logged) logger.log('warn', 'security', { text });
      this.#logged = text;
      this.#schedule();
      return false;
    }
  }

  #schedule(): void {
    clearTimeout(this.#timer);
    const { security, now, lifetimeMs = CERTIFICATE_LIFETIME_MS } = this.#deps;
    const { certificate } = security.identity.material;
    const { validFrom, validTo } = new X509Certificate(certificate);
    const issuedAt = Date.parse(validFrom) + BACKDATE_MS;
    const endsAt = Date.parse(validTo);
    // A certificate that is not valid yet was issued while the clock was ahead, and other nodes reject it. However, if
    // the CA is not valid yet either, then the current clock is behind.
    const { signing } = security.keys;
    const isEarly =
      signing !== undefined &&
      now() < Date.parse(validFrom) &&
      now() >= Date.parse(new X509Certificate(signing.certificate).validFrom);
    const spanMs = Math.min(endsAt - issuedAt, lifetimeMs);
    const inMs = isEarly ? 0 : issuedAt + spanMs / 2 - now();
    const laterMs = this.#pauseMs(isEarly ? 0 : endsAt - now(), spanMs);
    const attempts = this.#addressAttempts;
    const addressMs =
      attempts === undefined ? Number.POSITIVE_INFINITY : backoffMs(attempts, ADDRESS_RETRY_MS, ADDRESS_RETRY_MS_MAX);
    const waitMs = Math.min(addressMs, inMs > 0 ? inMs : Math.max(RETRY_MS_MIN, laterMs));
    const isDue = waitMs <= CHECK_INTERVAL_MS_MAX;
    this.#timer = setTimeout(
      () => (isDue ? void this.renew() : this.#schedule()),
      Math.min(waitMs, CHECK_INTERVAL_MS_MAX),
    );
    this.#timer.unref();
  }

  /** Returns the wait before a renewal that is due. A node that has been down for a long time tries immediately. */
  #pauseMs(leftMs: number, spanMs: number): number {
    const retryMsMax = leftMs > 0 ? Math.min(leftMs / 10, CHECK_INTERVAL_MS_MAX) : RETRY_MS_MAX;
    if (this.#failures > 0)
      return Math.min(backoffMs(this.#failures - 1, RETRY_MS_MIN, CHECK_INTERVAL_MS_MAX), retryMsMax);
    // If this node's clock is far ahead of a voter's, every certificate from that voter is due when it arrives.
    const isFromVoter = this.#isRenewed && this.#deps.security.keys.signing === undefined;
    return isFromVoter ? Math.min(spanMs / 10, CHECK_INTERVAL_MS_MAX) : 0;
  }

  async #obtainCertificate(): Promise<Pick<TlsMaterial, 'certificate' | 'key'>> {
    const { security, config, now, lifetimeMs = CERTIFICATE_LIFETIME_MS } = this.#deps;
    const identity = parseCertificateIdentity(security.identity.material.certificate);
    const authority = security.keys.signing;
    const signer = this.#signer;
    const since = this.#since === undefined ? {} : { since: this.#since };
    if (authority !== undefined && identity !== undefined)
      return ownCertificate(authority, { ...identity, ...since }, { config: config(), now: now(), lifetimeMs });
    const isWanted = ({ material }: IssuedCertificate): boolean =>
      signer === undefined || signerOf(material.certificate, [signer]) !== undefined;
    const { material } = await requestCertificateFromVoter({ ...this.#deps, signal: this.#stop.signal }, isWanted);
    return material;
  }
}
