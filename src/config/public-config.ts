/**
 * Keeps a node's secrets out of the `NodeConfig` that an application gets, and may log. Hooks for `inspect` and JSON are
 * not enough, because `console.dir` and many loggers ignore them.
 */
import { HIDDEN } from '../base/secret-text.ts';
import {
  ConfigError,
  type NodeConfig,
  type NodeOptions,
  type ResolveContext,
  resolveNodeConfig as resolveWithSecrets,
} from './node-config.ts';
import { SECRET_KEYS } from './option-table.ts';

/** The key of a function that returns the original. Spreading a configuration copies it, and printing shows no result. */
const ORIGINAL: unique symbol = Symbol.for('funknode.originalConfig');
const HIDDEN_FIELDS: readonly string[] = [...SECRET_KEYS, 'serfRpc'];
const concealed: WeakMap<NodeConfig, NodeConfig> = new WeakMap();

/**
 * Validates the options and fills in the defaults. The result shows secrets and keys as `(hidden)`, but `FunkNode` can
 * still use them.
 * @throws {ConfigError} with a list of all problems.
 */
export function resolveNodeConfig(options: NodeOptions, context: ResolveContext = {}): NodeConfig {
  return withoutSecrets(resolveWithSecrets(options, context));
}

export function withoutSecrets(config: NodeConfig): NodeConfig {
  const cached = concealed.get(config);
  if (cached !== undefined) return cached;
  const keys = SECRET_KEYS.filter((key) => fieldOf(config, key) !== undefined);
  const { serfRpc } = config;
  const copy = {
    ...config,
    ...Object.fromEntries(keys.map((key) => [key, key === 'secret' ? [HIDDEN] : HIDDEN])),
    ...(serfRpc?.authKey !== undefined && { serfRpc: { ...serfRpc, authKey: HIDDEN } }),
    ...(keys.length > 0 && { [ORIGINAL]: () => config }),
  };
  concealed.set(config, copy);
  return copy;
}

/**
 * Reverses {@link withoutSecrets}, and keeps the application's changes.
 * @throws {ConfigError} if the secrets were lost in a copy.
 */
export function withSecrets(given: NodeConfig): NodeConfig {
  const { [ORIGINAL]: original, ...config } = given as NodeConfig & { readonly [ORIGINAL]?: () => NodeConfig };
  const isHidden = (key: string): boolean =>
    String(key === 'serfRpc' ? config.serfRpc?.authKey : fieldOf(config, key)) === HIDDEN;
  const hidden = HIDDEN_FIELDS.filter(isHidden);
  if (hidden.length === 0) return given;
  if (original === undefined)
    throw new ConfigError([
      `${hidden[0]}: this copy of a resolved configuration has lost its secrets: pass the original options instead`,
    ]);
  const restored = Object.fromEntries(hidden.map((key) => [key, fieldOf(original(), key)]));
  const serfRpc = config.serfRpc && isHidden('serfRpc') && { ...config.serfRpc, authKey: original().serfRpc?.authKey };
  return { ...config, ...restored, ...(serfRpc && { serfRpc }) };
}

function fieldOf(config: NodeConfig, key: string): unknown {
  return Reflect.get(config, key);
}
