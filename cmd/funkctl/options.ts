/** The options that all commands share, and parsers for option values. */
import { InvalidArgumentError } from 'commander';
import { TIMER_MS_MAX } from '../../src/base/timer-limit.ts';
import type { ManagementPermission } from '../../src/model/security/access.ts';
import { parseDuration, SECOND_MS } from '../../src/model/text/durations.ts';
import { EXIT_USAGE, ExitError } from './exit-codes.ts';

export interface GlobalOptions {
  readonly endpoint?: string;
  /** The value of `--cluster-name`, or undefined if it was not given. */
  readonly clusterName?: string;
  readonly interface?: string;
  /** Whether mDNS may be used. */
  readonly zeroconf: boolean;
  readonly timeoutMs: number;
  readonly json: boolean;
  /** The TLS files for a cluster whose certificates are signed by the user's own CA. */
  readonly files?: TlsFiles;
  /** The user name and password from `--user`. */
  readonly login?: { readonly user: string; readonly password: string };
}

/** Splits `name:password`. */
export function parseLogin(text: string): { readonly user: string; readonly password: string } {
  const colon = text.indexOf(':');
  if (colon <= 0) throw new InvalidArgumentError('Expected name:password.');
  return { user: text.slice(0, colon), password: text.slice(colon + 1) };
}

export interface TlsFiles {
  readonly caFile: string;
  readonly serverName?: string | undefined;
  /** The address from `--endpoint`. Without a server name, other nodes may have a certificate for its host too. */
  readonly endpoint?: string | undefined;
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
}

/** Splits `tag=regex`. */
export function tagFilter(text: string): [tag: string, expression: string] {
  const at = text.indexOf('=');
  if (at <= 0) throw new ExitError(EXIT_USAGE, `--tag ${text}: expected tag=regex`);
  return [text.slice(0, at), text.slice(at + 1)];
}

export function parseSwitch(text: string): boolean {
  if (/^(?:true|1|yes|on)$/i.test(text)) return true;
  if (/^(?:false|0|no|off)$/i.test(text)) return false;
  throw new InvalidArgumentError('Expected true or false.');
}

/**
 * Normalizes `--zeroconf`, whose value is optional. The next argument is treated as its value only if it is a boolean.
 */
export function normalizeSwitches(args: readonly string[]): string[] {
  const end = args.includes('--') ? args.indexOf('--') : args.length;
  return args.map((arg, at) => {
    const name = /^(-z|--zeroconf|--zero-conf)(?:=(.*))?$/.exec(arg);
    if (name === null || at > end) return arg;
    if (name[2] !== undefined) return `--zeroconf=${name[2]}`;
    return /^(?:true|false|[01]|yes|no|on|off)$/i.test(args[at + 1] ?? '') ? '--zeroconf' : '--zeroconf=true';
  });
}

export function parseCount(text: string): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(value)) return value;
  throw new InvalidArgumentError('Expected a whole number.');
}

export function parseTimeout(text: string): number {
  const ms = parseDuration(text, SECOND_MS);
  if (ms === undefined || ms <= 0)
    throw new InvalidArgumentError('Expected a duration such as 500ms, 10s, 1h30m or 7d.');
  return ms;
}

export function parseRequestTimeout(text: string): number {
  const ms = parseTimeout(text);
  if (ms > TIMER_MS_MAX) throw new InvalidArgumentError('The timeout is too long; use 24d or less.');
  return ms;
}

const PERMISSIONS: readonly ManagementPermission[] = ['read', 'operate', 'admin'];

export function parsePermission(text: string): ManagementPermission {
  const permission = PERMISSIONS.find((one) => one === text);
  if (permission === undefined) throw new InvalidArgumentError(`Expected one of ${PERMISSIONS.join(', ')}.`);
  return permission;
}
