/**
 * An application that embeds a node. Its argument is a JSON settings file that uses the same names as the `funknode`
 * program.
 */
import { readFileSync } from 'node:fs';
import { FunkNode, type NodeOptions } from 'funknode';

const settings = JSON.parse(readFileSync(process.argv[2] ?? '', 'utf8')) as Record<string, unknown>;
const options = Object.entries(settings)
  .filter(([name]) => name !== 'log-format')
  .map(([name, value]) => [name.replace(/-(.)/gu, (_, letter: string) => letter.toUpperCase()), value]);

export const node: FunkNode = new FunkNode(Object.fromEntries(options) as NodeOptions);
process.once('SIGTERM', () => void node.stop().then(() => process.exit()));
await node.start();
await node.ready();
// This matches the line that the `funknode` program logs.
console.log(JSON.stringify({ to: 'Operational' }));
