/**
 * `funkctl kv`: reads and writes the key-value store. Values are printed as text, and `--json` also includes them in
 * base64.
 */
import { isUtf8 } from 'node:buffer';
import { CallRefusedError, connectKv, type KeyValue, type KvClient, type KvKeys } from '../../../src/client.ts';
import { withReplica } from '../any-node.ts';
import { EXIT_REFUSED, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice } from '../output.ts';
import { readStreamStart } from '../../../src/io/user-file.ts';
import { KV_REQUEST_BYTES_MAX } from '../../../src/model/kv/kv.ts';

/** etcd clients name the key of a lock after its lease. Only an ID that the client has chosen may be shorter. */
const LEASE_SUFFIX = /\/[\da-f]{8,16}$/;

export interface GetFlags {
  readonly prefix?: boolean;
  readonly keysOnly?: boolean;
  readonly limit?: number;
  readonly stale?: boolean;
}

export interface DeleteFlags {
  readonly prefix?: boolean;
  readonly all?: boolean;
}

export interface CasFlags {
  readonly expect?: string;
  readonly expectRevision?: number;
  readonly expectAbsent?: boolean;
}

export async function getKeys(key: string, flags: GetFlags, options: GlobalOptions): Promise<void> {
  const { revision, kvs, more, count } = await withKv(options, (kv, call) =>
    kv.range(selectKeys(key, flags.prefix), {
      ...call,
      limit: flags.limit ?? 0,
      keysOnly: flags.keysOnly ?? false,
      consistency: flags.stale === true ? 'stale' : 'linearizable',
    }),
  );
  if (options.json) return printJson({ revision, kvs: kvs.map(toJsonEntry), more, count });
  if (kvs.length === 0 && flags.prefix !== true)
    throw new ExitError(EXIT_REFUSED, `key ${printable(key)} does not exist`);
  for (const kv of kvs) {
    if (flags.prefix !== true) printValue(kv.value);
    else if (flags.keysOnly === true) printLine(printable(decodeText(kv.key)));
    else printLine(`${printable(decodeText(kv.key))} ${printable(decodeText(kv.value))}`);
  }
  if (more) printNotice(`${kvs.length} of ${count} keys`);
}

/** A value that is not one line of text reaches a file or a pipe unchanged, because escaping would corrupt it. */
function printValue(value: Uint8Array): void {
  const text = decodeText(value);
  if (process.stdout.isTTY || (isUtf8(value) && printable(text) === text)) printLine(text);
  else process.stdout.write(value);
}

export async function putKey(key: string, value: string, options: GlobalOptions): Promise<void> {
  const { revision, prev } = await withKv(options, async (kv, call) => kv.put(key, await readValue(value), call));
  if (options.json) return printJson({ revision, prev: prev && toJsonEntry(prev) });
  printLine(`Revision ${revision}`);
}

export async function deleteKeys(key: string, { prefix, all }: DeleteFlags, options: GlobalOptions): Promise<void> {
  // An unset shell variable gives an empty prefix.
  if (key === '' && prefix === true && all !== true)
    throw new ExitError(
      EXIT_USAGE,
      'the prefix is empty, which deletes every key, including those of tasks, queues and entities: add --all to do that',
    );
  const { revision, deleted } = await withKv(options, (kv, call) =>
    prefix !== true && LEASE_SUFFIX.test(key)
      ? deletePossibleLock(kv, key, call)
      : kv.delete(selectKeys(key, prefix), call),
  );
  if (options.json) return printJson({ revision, deleted });
  printLine(`${deleted} deleted`);
}

/** Requests the deleted entry, if the user may read it, because the audit log recognizes a lock by the entry's lease. */
async function deletePossibleLock(
  kv: KvClient,
  key: string,
  call: { readonly timeoutMs: number },
): ReturnType<KvClient['delete']> {
  try {
    const { revision, result } = await kv.mutate({ kind: 'delete', key, prevKv: true }, call);
    return { revision, deleted: result.kind === 'delete' ? result.deleted : 0 };
  } catch (error) {
    if (error instanceof CallRefusedError && error.reason === 'FUNK_FORBIDDEN') return await kv.delete({ key }, call);
    throw error;
  }
}

/** Exits with code 1 if the comparison fails, or with code 4 if the outcome of the write is unknown. */
export async function compareAndSet(
  key: string,
  value: string,
  { expect, expectRevision: modRevision, expectAbsent }: CasFlags,
  options: GlobalOptions,
): Promise<void> {
  const given = [expect !== undefined, modRevision !== undefined, expectAbsent === true].filter(Boolean).length;
  if (given !== 1)
    throw new ExitError(EXIT_USAGE, 'specify exactly one of --expect, --expect-revision and --expect-absent');
  const expected = modRevision === undefined ? expect : { modRevision };
  const done = await withKv(options, async (kv, call) => kv.compareAndSet(key, expected, await readValue(value), call));
  const { revision, succeeded, current } = done;
  if (options.json) printJson({ revision, succeeded, current: current && toJsonEntry(current) });
  else if (succeeded) printLine(`Revision ${revision}`);
  if (succeeded) return;
  const what = current === undefined ? 'it does not exist' : `it was last changed in revision ${current.modRevision}`;
  throw new ExitError(EXIT_REFUSED, `${printable(key)} does not match the expected state: ${what}`);
}

export async function withKv<T>(
  options: GlobalOptions,
  work: (kv: KvClient, call: { readonly timeoutMs: number }) => Promise<T>,
): Promise<T> {
  return await withReplica(options, async ({ address, credentials }) => {
    const kv = connectKv(address, credentials && { credentials });
    try {
      return await work(kv, { timeoutMs: options.timeoutMs });
    } finally {
      await kv.close();
    }
  });
}

function selectKeys(key: string, isPrefix: boolean | undefined): KvKeys {
  return isPrefix === true ? { prefix: key } : key;
}

/** Returns the argument, or the content of stdin if the argument is `-`. The client rejects a value that was cut off. */
async function readValue(text: string): Promise<string | Uint8Array> {
  return text === '-' ? await readStreamStart(process.stdin, KV_REQUEST_BYTES_MAX) : text;
}

/** Converts an entry for JSON output, with its key and value both as text and in base64. */
function toJsonEntry({ key, value, ...revisions }: KeyValue): Readonly<Record<string, unknown>> {
  return {
    key: decodeText(key),
    value: decodeText(value),
    ...revisions,
    keyBase64: key.toBase64(),
    valueBase64: value.toBase64(),
  };
}

function decodeText(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}
