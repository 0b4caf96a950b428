/**
 * Reads the files given by `--initial-object-config-files`. Each file contains either YAML or JSON documents that have
 * a `name`, or a dump of previously stored objects.
 */
import { basename } from 'node:path';
import { readUserFile } from '../../src/io/user-file.ts';
import type { Log } from './logging.ts';
import { NotJsonError, toJson } from './yaml-json.ts';
import { parseYaml, type YamlMap, type YamlValue } from './yaml-tree.ts';

export const OBJECT_FILE_BYTES_MAX: number = 16 << 20;
const DUMP_NAME = /^running_objects(?:\.bak)?\.json$/;

/**
 * Returns each object's JSON, keyed by name. Invalid input is logged and skipped. If two objects have the same name,
 * the later one wins.
 */
export function readObjects(paths: readonly string[], log: Pick<Log, 'say'>): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const path of paths)
    for (const [name, json] of objectsInFile(path, log)) {
      if (found.has(name) && found.get(name) !== json)
        log.say('warn', 'object', `${path}: object ${name} is defined more than once; using the last definition`);
      found.set(name, json);
    }
  return found;
}

type NamedObject = readonly [name: string, json: string];

function objectsInFile(path: string, log: Pick<Log, 'say'>): readonly NamedObject[] {
  const refuse = (problem: string): [] => {
    log.say('error', 'object', problem);
    return [];
  };
  const text = readUserFile(path, { bytesMax: OBJECT_FILE_BYTES_MAX });
  if (typeof text !== 'string') return refuse(`${path}: ${text.problem}`);
  return parseYaml(text, path).flatMap((document) => {
    if ('problems' in document) return refuse(document.problems[0] as string);
    for (const warning of document.warnings) log.say('warn', 'object', warning);
    const objects = objectsInDocument(document.root, path);
    return typeof objects === 'string' ? refuse(objects) : objects;
  });
}

/** Returns the objects in a document, or an error message if the document is invalid. */
function objectsInDocument(root: YamlValue, path: string): readonly NamedObject[] | string {
  const nameless = `${path}: an object must be a map with a name, but the one at ${root.place.slice(path.length + 1)} has none`;
  if (root.kind !== 'map') return nameless;
  const dumped = dumpedObjects(root, path);
  if (dumped !== undefined) return dumped;
  const name = root.entries.get('name');
  if (name === undefined) return nameless;
  if (name.kind !== 'scalar' || typeof name.value !== 'string' || name.value === '')
    return `${name.place}: the name of an object must be a non-empty string; if it is a number, put it in quotes`;
  try {
    return [[name.value, toJson(root)]];
  } catch (error) {
    if (error instanceof NotJsonError) return error.message;
    throw error;
  }
}

/**
 * Returns the objects in a dump, or undefined if the document is not a dump. A dump maps names to strings, so it looks
 * like an object with only string fields. It is recognized by its file name or by its values: either all of them are
 * JSON objects, or one is a JSON object stored under its own name.
 */
function dumpedObjects({ entries }: YamlMap, path: string): readonly NamedObject[] | undefined {
  const objects: NamedObject[] = [];
  for (const [name, held] of entries) {
    if (held.kind !== 'scalar' || typeof held.value !== 'string') return undefined;
    objects.push([name, held.value]);
  }
  if (DUMP_NAME.test(basename(path))) return objects;
  const parsed = objects.map(([name, json]) => ({ name, fields: parseObject(json) }));
  if (parsed.every(({ fields }) => fields !== undefined)) return objects;
  const isNamed = entries.has('name') && parsed.some(({ name, fields }) => name === 'name' && fields === undefined);
  return !isNamed && parsed.some(({ name, fields }) => fields?.name === name) ? objects : undefined;
}

function parseObject(json: string): { readonly name?: unknown } | undefined {
  if (!json.trimStart().startsWith('{')) return undefined;
  try {
    return JSON.parse(json) as object;
  } catch {
    return undefined;
  }
}
