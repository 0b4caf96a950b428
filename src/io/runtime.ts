/**
 * Identifies the JavaScript runtime. The package runs `assertSupportedRuntime` before it loads anything else, so this
 * file imports nothing: an unsupported runtime may not even parse the rest.
 */

export type RuntimeName = 'Node.js' | 'Bun' | 'Deno';

type Versions = Readonly<Record<string, string | undefined>>;

/**
 * The minimum runtime versions for a node, and for the client, recipes and routers. Bun and Deno are listed first
 * because they also report a Node.js version. Bun 1.4.0 cannot serve the management port, Deno 2.7.14 cannot run a
 * secured cluster, and the client cannot connect in Deno 2.5.6.
 */
const RUNTIMES = [
  { name: 'Bun', key: 'bun', node: '1.5.0', client: '1.2.23' },
  { name: 'Deno', key: 'deno', node: '2.8.3', client: '2.7.14' },
  { name: 'Node.js', key: 'node', node: '26.0.0', client: '26.0.0' },
] as const;

function ownVersions(): Versions {
  return typeof process === 'undefined' ? {} : (process.versions ?? {});
}

export function runtimeName(): RuntimeName | undefined {
  return RUNTIMES.find(({ key }) => ownVersions()[key] !== undefined)?.name;
}

/** @throws An error with the code `FUNK_UNSUPPORTED_RUNTIME` if the runtime is unknown or too old. */
export function assertSupportedRuntime(use: 'node' | 'client', versions: Versions = ownVersions()): void {
  const runtime = RUNTIMES.find(({ key }) => versions[key] !== undefined);
  const version = (runtime && versions[runtime.key]) ?? '';
  if (runtime !== undefined && toNumber(version) >= toNumber(runtime[use])) return;
  const [bun, deno, node] = RUNTIMES.map((one) => `${one.name} ${one[use]}`);
  const found = runtime === undefined ? 'none of them' : `${runtime.name} ${version}`;
  const message = `a funknode ${use} requires at least ${node}, ${bun} or ${deno}, but this runtime is ${found}`;
  /** The JavaScript runtime is too old or is not supported. The message names the required versions. */
  const code = 'FUNK_UNSUPPORTED_RUNTIME';
  throw Object.assign(new Error(message), { code });
}

function toNumber(version: string): number {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map((part) => Number.parseInt(part, 10));
  return (major * 1_000 + minor) * 1_000 + patch;
}
