/**
 * Compiles the library and the programs of a released commit into a directory, unless the directory already exists. The
 * arguments are the commit and the directory.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { npmOnline } from '../../tools/network-isolation.ts';
import { ROOT } from '../../tools/source-tree.ts';

const [commit = '', folder = ''] = process.argv.slice(2);

if (!existsSync(folder)) {
  const draft = mkdtempSync(`${folder}-draft-`);
  try {
    const archive = execFileSync('git', ['archive', commit], { cwd: ROOT, maxBuffer: 2 ** 28, stdio: 'pipe' });
    execFileSync('tar', ['-x', '-C', draft], { input: archive, stdio: 'pipe' });
    const here = { cwd: draft, stdio: 'pipe', timeout: 600_000 } as const;
    execFileSync(...npmOnline(['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error']), here);
    const project = { extends: './tsconfig.json', include: ['src', 'cmd'] };
    writeFileSync(join(draft, 'tsconfig.programs.json'), JSON.stringify(project));
    execFileSync('npx', ['--no-install', 'tsc', '-p', 'tsconfig.programs.json'], here);
    renameSync(draft, folder);
  } catch (error) {
    const { stderr, message } = error as { readonly stderr?: Buffer; readonly message: string };
    const cause = stderr?.toString().trim().split('\n')[0] ?? '';
    process.stderr.write(`${cause === '' ? message : cause}\n`);
    process.exitCode = 1;
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
}
