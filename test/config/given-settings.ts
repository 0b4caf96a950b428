/** Builds settings for tests from flags, environment variables and a file, in the same way as the program. */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Arguments, readArguments } from '../../cmd/funknode/arguments.ts';
import { gatherSettings, resolveSettings, type Settings } from '../../cmd/funknode/settings.ts';
import { ConfigError, type NodeConfig } from '../../src/config/node-config.ts';
import { tempDir } from '../support/temp-dir.ts';

export interface TestSources {
  readonly argv?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly yaml?: string | Uint8Array;
  /** Defaults to loopback, which resolves on any machine. Pass null to let the program choose. */
  readonly interface?: string | null;
}

export function loadTestSettings({
  argv = [],
  environment = {},
  yaml,
  interface: on = '127.0.0.1',
}: TestSources): Settings & Arguments {
  const given = readArguments(argv, '0.0.0');
  const folder = tempDir('settings');
  try {
    const file = yaml === undefined ? undefined : join(folder, 'node.yaml');
    if (file !== undefined) writeFileSync(file, yaml ?? '');
    const variables = { ...(on !== null && { FUNKNODE_INTERFACE: on }), ...environment };
    return { ...given, ...gatherSettings({ ...given, environment: variables, file }) };
  } finally {
    rmSync(folder, { recursive: true });
  }
}

export function configOf(given: TestSources): NodeConfig {
  return resolveSettings(loadTestSettings(given));
}

export function problemsOf(given: TestSources): readonly string[] {
  try {
    configOf(given);
  } catch (error) {
    assert.ok(error instanceof ConfigError);
    return error.problems;
  }
  return [];
}
