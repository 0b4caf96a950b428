/** Helpers that skip tests which need a feature that macOS or Windows lacks. Nothing is skipped on Linux. */
import { networkInterfaces } from 'node:os';

export function skipOnWindows(need: string): string | false {
  return process.platform === 'win32' && `Windows has no ${need}`;
}

/** Skips a test that needs a Windows feature that Wine 8 lacks. Wine sets `WINECONFIGDIR` in every process. */
export function skipUnderWine(need: string): string | false {
  return process.platform === 'win32' && process.env['WINECONFIGDIR'] !== undefined && `Wine has no ${need}`;
}

/** macOS configures only 127.0.0.1; `sudo ifconfig lo0 alias 127.0.0.2` adds another address. */
export function skipWithoutLoopback(...addresses: readonly string[]): string | false {
  if (process.platform !== 'darwin') return false;
  const configured = Object.values(networkInterfaces()).flatMap(
    (entries) => entries?.map(({ address }) => address) ?? [],
  );
  const missing = addresses.filter((address) => !configured.includes(address));
  return missing.length > 0 && `lo0 has no alias ${missing.join(', ')}`;
}

/** Returns the permission bits that a file or directory reports after it was created with `mode`. */
export function reportedMode(mode: number): number {
  return process.platform === 'win32' ? 0o666 : mode;
}
