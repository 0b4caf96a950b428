/**
 * Bundles the console page for browsers into one script and one style sheet, both compressed. It is called by
 * `build.mjs`.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { gzipSync } from 'node:zlib';

/** Resolves with the absolute paths of the bundled files. Without esbuild, nothing is built. */
export async function buildPage(root) {
  const esbuild = await import('esbuild').catch(() => undefined);
  if (esbuild === undefined) return [];
  const [source, target] = ['src', 'dist/src'].map((folder) => join(root, folder, 'servers', 'console', 'page'));
  const { outputFiles, metafile } = await esbuild.build({
    absWorkingDir: root,
    entryPoints: { page: join(source, 'main.tsx'), style: join(source, 'style.css') },
    bundle: true,
    metafile: true,
    write: false,
    format: 'esm',
    target: ['chrome111', 'firefox114', 'safari16.4'],
    tsconfig: join(source, 'tsconfig.json'),
    outdir: target,
  });
  mkdirSync(target, { recursive: true });
  const files = [
    ...outputFiles.map(({ path, contents }) => [path.endsWith('.css') ? 'page.css' : 'page.js', contents]),
    ...['index.html', 'icon.svg'].map((name) => [name, readFileSync(join(source, name))]),
  ];
  for (const [name, contents] of files) writeFileSync(join(target, `${name}.gz`), gzipSync(contents, { level: 9 }));
  return Object.keys(metafile.inputs).map((path) => resolve(root, path));
}
