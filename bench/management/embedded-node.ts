/** Embeds a node. It takes the program's flags, and `--program` selects the library of another build. */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import type * as Library from '../../src/index.ts';
import { serve } from '../failover/application.ts';

const flags: Record<string, string> = {};
for (let at = 2; at < process.argv.length; at += 2) {
  const name = (process.argv[at] as string).slice(2).replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
  flags[name] = process.argv[at + 1] as string;
}
const { program, serves, logFormat: _logFormat, shards, bootstrapExpect, join = '', ...rest } = flags;
const load = createRequire(program || import.meta.url);
const { FunkNode } = load('funknode') as typeof Library;
const numbers = { shards: Number(shards), bootstrapExpect: Number(bootstrapExpect) };
const node = new FunkNode({ ...rest, ...numbers, join: join.split(',') });

function log(event: string, fields: object): void {
  process.stdout.write(`${JSON.stringify({ event, ...fields })}\n`);
}

await node.start();
node.subscribe((event) => {
  if (event.kind === 'shardMapChanged') log(event.kind, { version: event.map.version });
});
const endpoints = [...node.view().endpoints].map(([name, { host, port }]) => [name, `${host}:${port}`]);
log('started', { endpoints: Object.fromEntries(endpoints) });
if (serves !== undefined) await serve(node, serves, load);
await once(process, 'SIGTERM');
await node.stop();
