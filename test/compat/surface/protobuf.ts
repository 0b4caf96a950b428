/**
 * Reads the services and methods, the messages with their field numbers and types, and the enums from protobuf files.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Surface } from './surface.ts';

/**
 * Field names are included, because programs access fields by name. etcd's own definitions are not covered by the
 * compatibility guarantee.
 */
export function readProtobufSurface(folder: string): Surface {
  const surface: Record<string, string> = {};
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  for (const file of files.filter((name) => name.endsWith('.proto') && !name.startsWith('etcd')).sort())
    readProto(readFileSync(join(folder, file), 'utf8'), surface);
  return surface;
}

function readProto(source: string, surface: Record<string, string>): void {
  const text = source.replace(/\/\*[\s\S]*?\*\//gu, '').replace(/\/\/.*$/gmu, '');
  const path: string[] = [/package\s+([\w.]+)\s*;/u.exec(text)?.[1] ?? ''];
  const kinds: string[] = ['file'];
  for (const [, head = '', end] of text.matchAll(/([^{};]*)([{};])/gu)) {
    const words = head.trim().replace(/\s+/gu, ' ');
    if (end === '}') {
      if (kinds.pop() !== 'oneof') path.pop();
      continue;
    }
    const rpc = /^rpc (\w+) ?(.*)$/u.exec(words);
    if (rpc !== null) surface[`rpc ${path.join('.')}/${rpc[1]}`] = (rpc[2] ?? '').replace(/\s/gu, '');
    if (end === '{') {
      const kind = /^(message|enum|service|oneof)\s/u.exec(words)?.[1];
      kinds.push(kind ?? 'other');
      if (kind === 'oneof') continue;
      path.push(words.split(' ')[1] ?? '');
      if (kind !== undefined) surface[`${kind} ${path.join('.')}`] = '';
      continue;
    }
    const [isField, type, name, number] = /^(.*?) ?(\w+) = (-?\d+)(?: ?\[.*\])?$/u.exec(words) ?? [];
    if (isField === undefined || words.startsWith('option ')) continue;
    const inside = kinds.findLast((each) => each !== 'oneof');
    const oneOf = kinds.at(-1) === 'oneof' ? ', one of several' : '';
    if (inside === 'message') surface[`field ${path.join('.')} ${number}`] = `${name}: ${type}${oneOf}`;
    if (inside === 'enum') surface[`value ${path.join('.')} ${name}`] = number ?? '';
  }
}
