/** Health data that only a member itself knows. It is requested from the member while a page displays it. */
import { countText } from './times.ts';

/**
 * A member's health data. An optional field is absent if it does not apply to the member or the member does not report
 * it.
 */
export interface Vitals {
  readonly version: string;
  readonly loopDelayMs: number;
  readonly holdsLease?: boolean;
  /** The time since the member's lease was last renewed. */
  readonly leaseAgeMs?: number;
  /** The free space on the disk that holds the member's data directory. */
  readonly freeBytes?: number;
  readonly certificateLeftMs?: number;
}

export interface VitalsMessage {
  /**
   * The vitals for each member, or null if the member does not report any. Members that have not been queried yet are
   * omitted.
   */
  readonly members: readonly (readonly [name: string, vitals: Vitals | null])[];
}

export type KnownVitals = ReadonlyMap<string, Vitals | null>;

/** The maximum number of members in one request. */
export const VITALS_NAMES_MAX = 64;
export const DASH = '–';
const VERSION_LENGTH_MAX = 64;

/** Validates the vitals that another member sent. Returns null if they are malformed. */
export function parseVitals(received: unknown): Vitals | null {
  const fields = (received ?? {}) as Record<keyof Vitals, unknown>;
  const { version, loopDelayMs, holdsLease, leaseAgeMs, freeBytes, certificateLeftMs } = fields;
  if (typeof version !== 'string' || version === '' || typeof loopDelayMs !== 'number') return null;
  return {
    version: version.slice(0, VERSION_LENGTH_MAX),
    loopDelayMs,
    ...(typeof holdsLease === 'boolean' && { holdsLease }),
    ...(typeof leaseAgeMs === 'number' && { leaseAgeMs }),
    ...(typeof freeBytes === 'number' && { freeBytes }),
    ...(typeof certificateLeftMs === 'number' && { certificateLeftMs }),
  };
}

export function leaseText({ holdsLease, leaseAgeMs }: Vitals): string {
  if (holdsLease === undefined) return DASH;
  if (!holdsLease) return 'none';
  return leaseAgeMs === undefined ? 'held' : `${countText(Math.round(leaseAgeMs))} ms`;
}

export function bytesText(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const amount = bytes / 1024 ** power;
  return `${amount.toFixed(power > 0 && amount < 10 ? 1 : 0)} ${units[power]}`;
}

/** Returns the certificate that expires first, or undefined if none is known. */
export function nextCertificate(known: KnownVitals): { readonly name: string; readonly leftMs: number } | undefined {
  return [...known]
    .flatMap(([name, vitals]) =>
      vitals?.certificateLeftMs === undefined ? [] : { name, leftMs: vitals.certificateLeftMs },
    )
    .sort((a, b) => a.leftMs - b.leftMs)[0];
}
