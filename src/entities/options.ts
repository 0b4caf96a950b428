/** The options of `entities()`, with their checks and defaults. */
import { findHost } from '../api/node-host.ts';
import {
  callback,
  checkCall,
  finiteMilliseconds,
  InvalidArgumentError,
  isObject,
  kind,
  optional,
  recordOf,
  wholeNumber,
} from '../base/arguments.ts';
import { optionFields } from '../io/option-fields.ts';
import { type EntityClass, isEntityClass } from './entity.ts';
import { PAYLOAD_BYTES_MAX } from './calls/messages.ts';
import type { PostgresPool } from './store/postgres-queries.ts';

export interface EntitiesOptions {
  /**
   * Keeps the state in PostgreSQL, given as a connection string or a `pg.Pool`. Default: the cluster's key-value store.
   */
  readonly postgres?: string | PostgresPool;
  /**
   * Separates applications that share a cluster or a database. It names the endpoint (`ep.NAME`) and the stored rows.
   * Default: `entities`.
   */
  readonly name?: string;
  /** The TCP port for calls from other nodes. Default: 7951, or any free port if that one is in use. */
  readonly port?: number;
  /** How long an entity stays in memory without calls, in milliseconds. Default: 300,000. */
  readonly idleMs?: number;
  /** The maximum number of entities in this process. The least recently used is evicted first. Default: 100,000. */
  readonly entitiesMax?: number;
  /** The maximum number of calls that wait for one entity. Default: 1,000. */
  readonly mailboxMax?: number;
  /** The maximum size of an entity's encoded state, in bytes, up to 1 MiB. Default: 256 KiB. */
  readonly stateBytesMax?: number;
  /**
   * Called with errors that no caller receives, such as those of `onAlarm`. By default, they are emitted as process
   * warnings. Except for uncaught errors, those are limited to five per minute.
   */
  readonly onError?: (error: unknown, operation: string) => void;
}

export interface Settings extends Required<Omit<EntitiesOptions, 'port' | 'postgres' | 'onError'>> {}

const KEY_BYTES_MAX = 512;
const NAME = /^[\w$.-]{1,64}$/;

const OPTIONS = {
  postgres: optional(
    kind(
      'a connection string or a pg.Pool',
      (value) =>
        (typeof value === 'string' && value !== '') || (isObject(value) && typeof value['query'] === 'function'),
    ),
  ),
  name: optional(kind('up to 32 lowercase letters, digits or dashes', (value) => /^[a-z0-9-]{1,32}$/.test(`${value}`))),
  port: optional(wholeNumber(0, 65_535)),
  idleMs: optional(finiteMilliseconds),
  entitiesMax: optional(wholeNumber(1, 10_000_000)),
  mailboxMax: optional(wholeNumber(1)),
  stateBytesMax: optional(wholeNumber(1, PAYLOAD_BYTES_MAX)),
  onError: optional(callback),
};

export function checkSetup(
  node: unknown,
  classes: Readonly<Record<string, EntityClass>>,
  options: EntitiesOptions,
): void {
  checkCall(
    {
      node: kind('a FunkNode', (value) => findHost(value) !== undefined),
      classes: recordOf(kind('a subclass of Entity', isEntityClass)),
      options: optionFields(OPTIONS),
    },
    node,
    classes,
    options,
  );
  const names = Object.keys(classes);
  const isNamed = !Array.isArray(classes) && names.length > 0 && names.every((name) => NAME.test(name));
  if (!isNamed || new Set(Object.values(classes)).size < names.length)
    throw new InvalidArgumentError('classes must give each class one name of up to 64 letters or digits: { Cart }');
}

export function checkClassName(name: string): void {
  if (!NAME.test(name)) throw new InvalidArgumentError('the name of a class must have 1 to 64 letters or digits');
}

export function checkKey(key: string): void {
  if (key === '' || key.includes('\0') || Buffer.byteLength(key) > KEY_BYTES_MAX)
    throw new InvalidArgumentError(`key must have 1 to ${KEY_BYTES_MAX} bytes, and must not contain NUL`);
}

export function toSettings(options: EntitiesOptions): Settings {
  return {
    name: options.name ?? 'entities',
    idleMs: options.idleMs ?? 300_000,
    entitiesMax: options.entitiesMax ?? 100_000,
    mailboxMax: options.mailboxMax ?? 1_000,
    stateBytesMax: options.stateBytesMax ?? 256 * 1024,
  };
}
