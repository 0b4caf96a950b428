/** Defines the options that a running node can apply on reload. All others require a restart. */
import { isDeepStrictEqual } from 'node:util';
import { OPTION_KEYS, optionMeta, optionName } from './option-table.ts';
import type { OptionKey } from './option-types.ts';
import type { NodeConfig } from './resolved-config.ts';

/**
 * The options that take effect on a reload. Keyring and certificate files are also reread, but changing their paths
 * requires a restart.
 */
const LIVE = [
  'logLevel',
  'tag',
  'shardWeight',
  'leaderPriority',
  'eventHandler',
  'trustedClients',
] as const satisfies OptionKey[];

/** Returns `before`, updated with the options in `next` that a running node can apply. */
export function withLiveOptions(before: NodeConfig, next: NodeConfig): NodeConfig {
  const { tags, eventHandlers } = next;
  const values = Object.fromEntries(LIVE.map((key) => [key, valueOf(next, key)]));
  return { ...before, ...values, tags, eventHandlers };
}

/**
 * Returns the options that have changed, in table order, split into those that take effect immediately and those that
 * require a restart.
 */
export function changedOptions(
  before: NodeConfig,
  next: NodeConfig,
): { readonly live: readonly OptionKey[]; readonly fixed: readonly string[] } {
  const changed = OPTION_KEYS.filter((key) => !isDeepStrictEqual(valueOf(before, key), valueOf(next, key)));
  const isLive = (key: OptionKey): boolean => (LIVE as readonly OptionKey[]).includes(key);
  return { live: changed.filter(isLive), fixed: changed.filter((key) => !isLive(key)).map(optionName) };
}

/** Formats an option as in `log-level debug`. Secret and long values are omitted. */
export function optionText(key: OptionKey, config: NodeConfig): string {
  const value = valueOf(config, key);
  const isPlain = typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean';
  return isPlain && optionMeta(key).isSecret !== true ? `${optionName(key)} ${value}` : optionName(key);
}

/** Returns an option's value. A config stores every option under its key, alongside the values derived from them. */
function valueOf(config: NodeConfig, key: OptionKey): unknown {
  if (key === 'interface') return config.wantedInterface;
  return (config as unknown as Readonly<Record<OptionKey, unknown>>)[key];
}
