/** Checks the layers and the purity of the cores. Each finding gives `path:line` and what to do instead. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { codeOnly, importsOf, lineAt } from './tools/source-text.ts';
import { packageOf, readTracked, resolveRelative, type SourceFile, trackedPaths } from './tools/source-tree.ts';
import { testFiles } from './tools/test-files.ts';

/**
 * Maps each directory in `src/` to the directories that it may import from. The public entry points, which are the
 * files directly in `src/`, may import anything.
 */
const MAY_IMPORT: Readonly<Record<string, string>> = {
  base: '',
  gen: '',
  model: 'base',
  wire: 'base model gen',
  'core/swim': 'base model wire',
  'core/raft': 'base model wire',
  'core/sharding': 'base model wire',
  'core/liveness': 'base model wire',
  'core/kv': 'base model wire',
  'core/serf': 'base model wire core/swim',
  'core/etcd-backend': 'base model wire core/raft',
  'core/cluster': 'base model wire core/swim core/raft core/sharding core/liveness core/kv core/serf core/etcd-backend',
  io: 'base model wire gen core/cluster core/etcd-backend',
  api: 'base model gen io',
  'routing/shared': 'base model io',
  'routing/client': 'base model io api routing/shared',
  'routing/server': 'base model io api routing/shared',
  'servers/access': 'base model io api',
  'servers/console': 'base model io api',
  'servers/discovery': 'base model io api',
  'servers/etcd-api': 'base model wire gen io api',
  'servers/events': 'base model io api',
  'servers/management': 'base model wire gen io api',
  'servers/metrics': 'base model io api routing/shared',
  'servers/serf-rpc': 'base model wire io api',
  client: 'base model wire gen io api',
  recipes: 'base model wire gen io api client',
  config: 'base model wire io core/cluster core/liveness core/raft core/serf core/sharding core/swim',
  node: '*',
  entities: 'base model io api routing/shared node',
  tasks: 'base model io api node',
  testing: '*',
};
/** The only files of a core that other directories may import, besides the file named after the core. */
const CORE_ENTRIES = ['messages', 'config', 'errors'];

/**
 * The public API, plus the modules that the programs also need: settings parsing, log messages, discovery and
 * credentials for `funkctl`, and the shared model types.
 */
const PUBLIC = [
  'src/index.ts',
  'src/client.ts',
  'src/entities.ts',
  'src/offline.ts',
  'src/recipes.ts',
  'src/routing.ts',
  'src/tasks.ts',
  'src/testing.ts',
  'src/api/queue-counts.ts',
  'src/api/dead-letter-changes.ts',
  'src/base/backoff.ts',
  'src/base/closest-name.ts',
  'src/base/placeholders.ts',
  'src/base/secret-text.ts',
  'src/base/timer-limit.ts',
  'src/model/',
  'src/config/',
  'src/node/log/',
  'src/servers/discovery/',
  'src/client/client-errors.ts',
  'src/client/login.ts',
  'src/client/secret-credentials.ts',
  'src/io/package-version.ts',
  'src/io/platform/',
  'src/io/runtime.ts',
  'src/io/tls/secure-options.ts',
  'src/io/unset-fields.ts',
  'src/io/variable-names.ts',
  'src/io/cluster-secret.ts',
  'src/io/storage/backup-store.ts',
  'src/io/storage/durable-files.ts',
  'src/io/offline/offline-recovery.ts',
  'src/io/tls/clock-text.ts',
  'src/io/tls/credential-file.ts',
  'src/io/offline/local-directories.ts',
  'src/io/transport/tcp-probe.ts',
  'src/io/user-file.ts',
];

/** The only directories that may import each package. Tests may import any package. */
const PACKAGES: Readonly<Record<string, readonly string[]>> = {
  '@grpc/grpc-js': [
    'src/io',
    'src/api',
    'src/servers',
    'src/client',
    'src/routing',
    'src/recipes',
    'src/gen',
    'examples',
    'bench',
  ],
  '@grpc/proto-loader': ['src/servers/management', 'src/gen', 'examples'],
  '@opentelemetry/api': ['src/routing/shared'],
  croner: ['src/recipes', 'bench'],
  protobufjs: ['src/api/management', 'src/servers/management'],
  'multicast-dns': ['src/servers/discovery'],
  preact: ['src/servers/console/page'],
  'prom-client': ['src/servers/metrics'],
  rxjs: ['src/api', 'src/servers/events', 'examples'],
  commander: ['cmd', 'examples'],
  yaml: ['cmd'],
  pino: ['cmd'],
  'pino-pretty': ['cmd'],
  'cli-table3': ['cmd', 'examples'],
  'cli-progress': ['examples'],
  express: ['examples'],
  fastify: ['examples'],
  ws: ['examples'],
  bullmq: ['bench'],
  ioredis: ['bench'],
  'redis-semaphore': ['bench'],
  funknode: ['examples'],
};

/** The packages that a node loads only if it runs the servers that need them (`src/node/preload-packages.ts`). */
const LATE_PACKAGES = ['@grpc/grpc-js', '@grpc/proto-loader', 'protobufjs', 'prom-client'];

/** Patterns for code through which a pure directory could access the clock, the network or the process. */
const IMPURE: readonly (readonly [RegExp, string])[] = [
  [/(?<![\w$.])(?:async|await)\b(?!\s*:)/g, 'async code'],
  [/(?<![\w$.])Promise\b/g, 'a promise'],
  [/(?<![\w$.])(?:setTimeout|setInterval|setImmediate|queueMicrotask|clearTimeout|clearInterval)\b/g, 'a timer'],
  [/(?<![\w$.])(?:Date|performance)\b(?!\s*:)/g, 'a clock'],
  [/\bMath\s*\.\s*random\b/g, 'chance that no seed repeats'],
  [/(?<![\w$.])(?:process|console|globalThis)\s*\./g, 'the process'],
  [/(?<![\w$.])crypto\s*\./g, 'chance that no seed repeats'],
];
const PURE_NODE_MODULES = ['node:crypto', 'node:zlib'];

const sources: readonly SourceFile[] = trackedPaths()
  .filter((path) => /^(?:src|cmd|examples|bench)\/.*\.ts$/.test(path))
  .map(readTracked);
const inSrc: readonly SourceFile[] = sources.filter((file) => file.path.startsWith('src/'));
const codeOf: ReadonlyMap<string, string> = new Map(sources.map((file) => [file.path, codeOnly(file.text)]));

/** Returns the directory of a file in `src/` as named in `MAY_IMPORT`, or undefined for a public entry point. */
function folderOf(path: string): string | undefined {
  const [, top, below, rest] = path.split('/');
  if (below === undefined) return undefined;
  return (top === 'core' || top === 'servers' || top === 'routing') && rest !== undefined ? `${top}/${below}` : top;
}

/**
 * Returns whether a directory must be pure. Pure code uses no clock, socket, promise or randomness, and instead
 * receives the time and returns values.
 */
function isPure(folder: string | undefined): boolean {
  return folder !== undefined && (folder.startsWith('core/') || ['base', 'model', 'wire'].includes(folder));
}

function isUnder(path: string, places: readonly string[]): boolean {
  return places.some((place) => path === place || path.startsWith(place.endsWith('/') ? place : `${place}/`));
}

function matches(file: SourceFile, text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map((match) => `${file.path}:${lineAt(text, match.index)}: ${match[0].trim()}`);
}

function relativeImports(file: SourceFile): { readonly line: number; readonly to: string }[] {
  return importsOf(file.text).flatMap(({ line, from }) => {
    const to = resolveRelative(file.path, from);
    return to === undefined ? [] : [{ line, to }];
  });
}

function none(findings: readonly string[], advice: string): void {
  assert.deepEqual(findings, [], `${advice}\n  ${findings.join('\n  ')}`);
}

/** Returns the reason why a file in `src/` may not import `to`, or undefined if it may. */
function refusal(path: string, to: string): string | undefined {
  if (!to.startsWith('src/')) return 'src/ imports nothing outside src/';
  const mine = folderOf(path);
  const other = folderOf(to);
  if (mine === undefined || mine === other) return undefined;
  if (other === undefined) return 'nothing inside imports a public entry';
  const may = MAY_IMPORT[mine] ?? '';
  if (may !== '*' && !may.split(' ').includes(other)) return `${mine}/ may not import from ${other}/`;
  const core = /^core\/(.*)/.exec(other)?.[1];
  const isEntry = core === undefined || [core, ...CORE_ENTRIES].some((name) => to === `src/${other}/${name}.ts`);
  return isEntry ? undefined : `of a core, import ${core}.ts, ${CORE_ENTRIES.join('.ts, ')}.ts`;
}

describe('tidy: directories', () => {
  it('lists every directory in the import table', () => {
    none(
      inSrc
        .filter(({ path }) => !['', ...Object.keys(MAY_IMPORT)].includes(folderOf(path) ?? ''))
        .map(({ path }) => path),
      'a new folder needs a line that says what it may import',
    );
  });

  it('lets only node/ and testing/ import a server, and no server import another', () => {
    const importers = Object.entries(MAY_IMPORT).filter(([, may]) => may === '*' || may.includes('servers/'));
    assert.deepEqual(
      importers.map(([folder]) => folder),
      ['node', 'testing'],
    );
  });

  it('has no import cycle, counting the imports of types', () => {
    const files = trackedPaths()
      .filter((path) => /^(?:src|cmd)\/.*\.tsx?$/.test(path))
      .map(readTracked);
    const imports = new Map(files.map((file) => [file.path, relativeImports(file).map(({ to }) => to)]));
    const reachedFrom = (start: string): Set<string> => {
      const reached = new Set(imports.get(start));
      for (const path of reached) for (const to of imports.get(path) ?? []) reached.add(to);
      return reached;
    };
    const reach = new Map(files.map(({ path }) => [path, reachedFrom(path)]));
    const cycleOf = (path: string): string[] => [...(reach.get(path) ?? [])].filter((to) => reach.get(to)?.has(path));
    const cycles = files.map(({ path }) => cycleOf(path).sort()).filter((cycle) => cycle.length > 0);
    none(
      [...new Set(cycles.map((cycle) => cycle.join(' ')))],
      'move the shared type down, or declare the members that a component uses instead of importing their class',
    );
  });

  it('allows only the imports in the table', () => {
    const findings = inSrc.flatMap((file) =>
      relativeImports(file).flatMap(({ line, to }) => {
        const why = refusal(file.path, to);
        return why === undefined ? [] : [`${file.path}:${line}: ${to}: ${why}`];
      }),
    );
    none(findings, 'imports against the table of folders');
  });

  it('limits programs and examples to the public API, and also allows benchmarks to import core entry points', () => {
    const findings = sources.flatMap((file) =>
      relativeImports(file).flatMap(({ line, to }) => {
        const outside = /^(cmd|examples|bench)\//.exec(file.path)?.[1];
        if (outside === undefined || isUnder(to, [outside, ...PUBLIC])) return [];
        const isForBench = to.startsWith('test/') || (to.startsWith('src/') && isPure(folderOf(to)));
        // The lightweight shard owners speak the peer protocol over the node's own sockets.
        const isForOwners = file.path.startsWith('bench/lib/light-') && to.startsWith('src/io/');
        if (outside === 'bench' && (isForBench || isForOwners)) return [];
        return [`${file.path}:${line}: ${to}`];
      }),
    );
    none(findings, 'import src/index.ts, src/client.ts or src/config/node-config.ts instead');
  });

  it('keeps cores pure, with no promises, timers, clocks, randomness or process access', () => {
    const findings = inSrc
      .filter((file) => isPure(folderOf(file.path)))
      .flatMap((file) => {
        const code = codeOf.get(file.path) as string;
        return IMPURE.flatMap(([pattern, what]) =>
          what === 'a promise' && file.path.startsWith('src/model/ports/')
            ? []
            : matches(file, code, pattern).map((finding) => `${finding}: ${what}`),
        );
      });
    none(findings, 'a core is told what happened and answers with effects');
  });

  it('keeps packages and node: modules out of cores', () => {
    const findings = inSrc
      .filter((file) => isPure(folderOf(file.path)))
      .flatMap((file) =>
        importsOf(file.text)
          .filter(({ from }) => !from.startsWith('.'))
          .filter(({ from }) => !(/^src\/(wire\/|base\/crc32c)/.test(file.path) && PURE_NODE_MODULES.includes(from)))
          .map(({ line, from }) => `${file.path}:${line}: ${from}`),
      );
    none(findings, 'they depend on nothing; wire/ and base/crc32c.ts may call node:crypto and node:zlib');
  });

  it('allows each package only in its designated directories', () => {
    const findings = sources.flatMap((file) =>
      importsOf(file.text)
        .filter(({ from }) => !from.startsWith('.') && !from.startsWith('node:'))
        .filter(({ from }) => !isUnder(file.path, PACKAGES[packageOf(from)] ?? []))
        .map(({ line, from }) => `${file.path}:${line}: ${from}`),
    );
    none(findings, 'name the package and its folder in the table here');
  });

  it('starts a node without the packages that only its optional servers need', () => {
    const seen = new Set(['cmd/funknode/main.ts', 'cmd/funknode/commands/run.ts', 'src/node/local-node.ts']);
    const findings: string[] = [];
    for (const path of seen) {
      for (const { line, from, isType, isDynamic } of importsOf(readTracked(path).text)) {
        if (isType || isDynamic) continue;
        const to = resolveRelative(path, from);
        if (to !== undefined) seen.add(to);
        else if (LATE_PACKAGES.includes(packageOf(from))) findings.push(`${path}:${line}: ${from}`);
      }
    }
    assert.ok(seen.size > 100);
    none(findings, 'they cost a third of the start and 20 MiB: load what needs them by import() in preloadPackages');
  });

  it('uses no randomness or wall clock outside io/', () => {
    const findings = inSrc
      .filter((file) => folderOf(file.path) !== 'io')
      .flatMap((file) => matches(file, codeOf.get(file.path) as string, /\bMath\s*\.\s*random\b|\bDate\s*\.\s*now\b/g));
    none(findings, 'take a Random or a Clock by constructor');
  });
});

describe('tidy: tests', () => {
  it('starts no processes in `npm test`, except in the smoke test', () => {
    const starts =
      /from '(?:node:child_process|.*\/(?:funkctl-program|hosted-program|node-process)\.ts)'|\bpeerOrSkip\(|\bskipWithout\(/;
    const findings = testFiles()
      .filter(
        ({ name, part }) => part === 'quick' && name !== 'test/smoke.test.ts' && starts.test(readTracked(name).text),
      )
      .map(({ name }) => name);
    none(findings, 'put the line "// Command: npm run test:real" below the comment at the head of the file');
  });
});

describe('tidy: sources', () => {
  it("emits warnings in one place, which escapes users' text", () => {
    const findings = inSrc
      .filter(({ path }) => path !== 'src/io/process-warning.ts')
      .flatMap((file) =>
        matches(
          file,
          codeOf.get(file.path) as string,
          /\bprocess\.emitWarning\b|(?<![\w.#])console\.(?:warn|error|log)\(/g,
        ),
      );
    none(findings, 'call emitWarning from src/io/process-warning.ts');
  });

  it('keeps no module-level state, which the nodes in one process would share', () => {
    const findings = sources.flatMap((file) =>
      matches(file, codeOf.get(file.path) as string, /^(?:export )?(?:let|var) .*/gm),
    );
    none(findings, 'keep the state in an object');
  });
});
