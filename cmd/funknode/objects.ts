/**
 * Stores objects in the key-value store the way Easegress does, as JSON under the key `/config/objects/NAME`. They are
 * created from files at startup, and periodically dumped to a file that can be loaded at a later startup.
 */
import { isUtf8 } from 'node:buffer';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DUMP_FILE, OBJECT_PREFIX } from '../../src/config/options/program.ts';
import type { FunkNode } from '../../src/index.ts';
import { makeDirectoryDurablySync, writeDurably } from '../../src/io/storage/durable-files.ts';
import { errorMessage } from '../../src/model/text/error-text.ts';
import type { Log } from './logging.ts';
import { OBJECT_FILE_BYTES_MAX } from './object-files.ts';

const RETRY_MS = 2_000;
/**
 * Error codes that mean the store rejected the object itself. Retrying would either fail again or delay smaller
 * objects.
 */
const PERMANENT_ERROR_CODES: readonly unknown[] = ['FUNK_TOO_LARGE', 'FUNK_INVALID_KV_REQUEST', 'FUNK_STORE_FULL'];
const NAME_CHARS_LOGGED = 200;

export interface ObjectTask {
  /** Each object's JSON, keyed by name. */
  readonly initial: ReadonlyMap<string, string>;
  /** The interval between dumps, or undefined to disable them. */
  readonly dumpEveryMs: number | undefined;
  readonly directory: string;
  readonly signal: AbortSignal;
}

type KvNode = Pick<FunkNode, 'kv'>;
type Say = Pick<Log, 'say'>;

/**
 * Creates the initial objects and then writes periodic dumps. When the signal is aborted, it rejects with the abort
 * reason.
 */
export async function manageObjects(node: KvNode, log: Say, task: ObjectTask): Promise<void> {
  const { initial, dumpEveryMs, directory, signal } = task;
  for (const [name, json] of initial) await createObject(node, log, { name, json, signal });
  const path = join(directory, DUMP_FILE);
  let written = '';
  let reported = '';
  while (dumpEveryMs !== undefined) {
    await sleep(dumpEveryMs, undefined, { signal });
    try {
      const { text, warnings } = await readDump(node, signal);
      if (text !== written) {
        await writeDump(directory, path, text);
        for (const warning of warnings) log.say('warn', 'object', `${path}: ${warning}`);
      }
      written = text;
      reported = '';
    } catch (error) {
      signal.throwIfAborted();
      const problem = `failed to write ${path}, retrying at the next interval: ${errorMessage(error)}`;
      if (problem !== reported) log.say('warn', 'object', problem);
      reported = problem;
    }
  }
}

/** Creates the object unless it already exists, retrying until the cluster has a leader. */
async function createObject(
  { kv }: KvNode,
  log: Say,
  { name, json, signal }: { readonly name: string; readonly json: string; readonly signal: AbortSignal },
): Promise<void> {
  const object = `object ${name.slice(0, NAME_CHARS_LOGGED)}`;
  for (let reported = ''; ;) {
    try {
      const { succeeded } = await kv.compareAndSet(OBJECT_PREFIX + name, undefined, json, { signal });
      return log.say(
        'info',
        'object',
        succeeded ? `${object} created` : `${object} already exists and was left unchanged`,
      );
    } catch (error) {
      signal.throwIfAborted();
      const reason = errorMessage(error);
      if (PERMANENT_ERROR_CODES.includes((error as { readonly code?: unknown }).code))
        return log.say('error', 'object', `failed to create ${object}: ${reason}`);
      if (reason !== reported) log.say('warn', 'object', `waiting to create objects: ${reason}`);
      reported = reason;
      await sleep(RETRY_MS, undefined, { signal });
    }
  }
}

async function readDump({ kv }: KvNode, signal: AbortSignal): Promise<{ text: string; warnings: string[] }> {
  const { kvs } = await kv.range({ prefix: OBJECT_PREFIX }, { signal });
  const entries: [string, string][] = [];
  const warnings: string[] = [];
  for (const { key, value } of kvs) {
    const name = Buffer.from(key).toString().slice(OBJECT_PREFIX.length);
    if (isUtf8(key) && isUtf8(value)) entries.push([name, Buffer.from(value).toString()]);
    else warnings.push(`object ${name.slice(0, NAME_CHARS_LOGGED)} was skipped because it is not UTF-8 text`);
  }
  const text = `${JSON.stringify(Object.fromEntries(entries), null, 2)}\n`;
  if (Buffer.byteLength(text) > OBJECT_FILE_BYTES_MAX)
    warnings.push(`the file exceeds the ${OBJECT_FILE_BYTES_MAX}-byte limit for --initial-object-config-files`);
  return { text, warnings };
}

/** Writes the dump and keeps the previous one next to it, as Easegress does. */
async function writeDump(directory: string, path: string, text: string): Promise<void> {
  const options = { isShared: true };
  makeDirectoryDurablySync(directory);
  const former = await readFile(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
  });
  if (former !== undefined) await writeDurably(path.replace(/\.json$/, '.bak.json'), former, options);
  await writeDurably(path, text, options);
}
