/** Opens the package's declaration files in the compiler. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { API, type Checker, type Symbol as TypeSymbol } from 'typescript/sync';
import { tempDir } from '../support/temp-dir.ts';
import { ROOT } from './source-tree.ts';

/** Calls `read` with the exports of each entry point, keyed by a name such as `index` or `client`. */
export function withPublicApi<T>(
  read: (checker: Checker, entryPoints: ReadonlyMap<string, readonly TypeSymbol[]>) => T,
): T {
  const { exports } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as { exports: object };
  const files = Object.keys(exports)
    .filter((path) => !path.endsWith('.json'))
    .map((path) => join(ROOT, 'dist/lib/src', `${path === '.' ? 'index' : path}.d.cts`));
  const directory = tempDir('options');
  const config = join(directory, 'tsconfig.json');
  const compilerOptions = {
    strict: true,
    module: 'nodenext',
    types: ['node'],
    typeRoots: [join(ROOT, 'node_modules/@types')],
  };
  writeFileSync(config, JSON.stringify({ compilerOptions, files }));
  const api = new API({ cwd: ROOT });
  try {
    const [project] = api.createSnapshot({ openProjects: [config] }).getProjects();
    if (project === undefined) throw new Error('the compiler did not open the declarations');
    const { checker, program } = project;
    const entryPoints = new Map<string, readonly TypeSymbol[]>();
    for (const file of files) {
      const source = program.getSourceFile(file);
      const module = source && checker.getSymbolAtLocation(source);
      if (module === undefined) throw new Error(`${file} is missing: run npm run build`);
      entryPoints.set(basename(file, '.d.cts'), checker.getExportsOfModule(module));
    }
    return read(checker, entryPoints);
  } finally {
    api.close();
    rmSync(directory, { recursive: true, force: true });
  }
}
