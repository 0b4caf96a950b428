/** Runs nginx in front of consoles. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { programPath } from '../../../peers/peer.ts';
import { SpawnedProcess } from '../../../support/spawned-process.ts';
import { tempDir } from '../../../support/temp-dir.ts';
import { BUILD } from '../../support/lan.ts';

/** Returns the console guide's `location` block, with `upstream` as its target. */
export function guideLocation(upstream: string): string {
  const guide = readFileSync(join(BUILD.root, 'docs/guides/console.md'), 'utf8');
  return /```nginx\n(.*?)```/s.exec(guide)?.[1]?.replace('http://127.0.0.1:7950', upstream) ?? '';
}

/** `servers` is the content of the `http` block. */
export function startNginx(servers: string): SpawnedProcess {
  const directory = tempDir('nginx');
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`);
  const config = `daemon off; master_process off; pid pid; events {} http { access_log off; ${temporary.join(' ')} ${servers} }`;
  writeFileSync(join(directory, 'nginx.conf'), config);
  return new SpawnedProcess(programPath('nginx') as string, ['-p', directory, '-e', 'stderr', '-c', 'nginx.conf']);
}
