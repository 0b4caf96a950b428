/**
 * Sends queries to PostgreSQL without exceeding the pool. A client that merely gives up on a blocked query leaves its
 * server process behind, so the server itself must end each query first.
 */
import { createRequire } from 'node:module';
import { withTimeLimit } from '../api/abortable.ts';
import { InvalidArgumentError } from '../base/arguments.ts';
import { errorMessage } from '../model/text/error-text.ts';
import { EntityError } from './errors.ts';

/** The part of a `pg.Pool` that entities use. */
export interface PostgresPool {
  query(text: string, values?: unknown[]): Promise<{ readonly rows: readonly unknown[] }>;
}

interface OwnPool extends PostgresPool {
  on(event: 'error', listener: () => void): void;
  end(): Promise<void>;
}

export type SqlValue = string | number | null | readonly SqlValue[];

/** SQLSTATE codes for bad data, a failed login, a missing database or privilege, an exceeded limit and a full disk. */
const PERMANENT_ERROR = /^(?:22|28|3D|3F|42|54)[0-9A-Z]{3}$|^53100$/;
const SERVER_TIMEOUT_MS = 5_000;
const CLIENT_TIMEOUT_MS = 10_000;
const POOL_SIZE = 10;

export class PostgresQueries {
  readonly #pool: PostgresPool;
  readonly #ownPool: OwnPool | undefined;
  /** The number of further queries that may start. One connection is left for the health check. */
  #free: number;
  #waiting: (() => void)[] = [];
  #nextWaiting: (() => void)[] = [];

  constructor(database: string | PostgresPool) {
    this.#ownPool = typeof database === 'string' ? openPool(database) : undefined;
    this.#pool = this.#ownPool ?? (database as PostgresPool);
    const { options } = this.#pool as { readonly options?: { readonly max?: number } };
    this.#free = Math.max(1, (options?.max ?? POOL_SIZE) - 1);
  }

  /** Runs a query once a connection is free, and resolves with its rows. */
  async run(text: string, values: readonly SqlValue[] = []): Promise<readonly unknown[]> {
    const queuedAt = performance.now();
    if (this.#free > 0) this.#free -= 1;
    else await new Promise<void>((resolve) => this.#nextWaiting.push(resolve));
    try {
      if (performance.now() - queuedAt > SERVER_TIMEOUT_MS) throw new Error('PostgreSQL: all connections are busy');
      return await this.runNow(text, values);
    } finally {
      // Two stacks form the queue, because `shift` copies a large array.
      if (this.#waiting.length === 0) [this.#waiting, this.#nextWaiting] = [this.#nextWaiting.reverse(), this.#waiting];
      if (this.#waiting.length === 0) this.#free += 1;
      this.#waiting.pop()?.();
    }
  }

  async runNow(text: string, values: readonly SqlValue[] = []): Promise<readonly unknown[]> {
    try {
      // The application's own pool may have no timeouts.
      return await withTimeLimit(this.#send(text, values), CLIENT_TIMEOUT_MS, () => new Error('the query timed out'));
    } catch (error) {
      const code = String((error as { readonly code?: unknown }).code);
      const message = `PostgreSQL: ${errorMessage(error) || code}`;
      if (PERMANENT_ERROR.test(code)) throw new EntityError('FUNK_STORE_REFUSED', message, { cause: error });
      throw new Error(message, { cause: error });
    }
  }

  async close(): Promise<void> {
    await this.#ownPool?.end();
  }

  /**
   * PgBouncer rejects a timeout among the startup parameters, and passes a session's settings on to other clients. The
   * timeout is therefore set in each query's transaction. Only a query without parameters can do so in one round trip.
   */
  async #send(text: string, values: readonly SqlValue[]): Promise<readonly unknown[]> {
    // Other drivers do not necessarily accept two statements in one query.
    if (!('totalCount' in this.#pool)) return (await this.#pool.query(text, [...values])).rows;
    const statement = text.replace(/\$(\d+)/g, (_, number: string) => toLiteral(values[Number(number) - 1] ?? null));
    const results = await this.#pool.query(`SET LOCAL statement_timeout = ${SERVER_TIMEOUT_MS}; ${statement}`);
    return [results].flat().at(-1)?.rows ?? [];
  }
}

/** The escape syntax does not depend on `standard_conforming_strings`. */
function toLiteral(value: SqlValue): string {
  if (value === null) return 'NULL';
  if (typeof value === 'object') return `ARRAY[${value.map(toLiteral).join()}]`;
  return typeof value === 'number' ? `(${value})` : `E'${value.replace(/['\\]/g, '$&$&')}'`;
}

function openPool(connectionString: string): OwnPool {
  let pg: { readonly Pool: new (options: object) => OwnPool };
  try {
    pg = createRequire(import.meta.url)('pg') as typeof pg;
  } catch (cause) {
    throw new InvalidArgumentError('options.postgres requires the package pg: run `npm install pg`', { cause });
  }
  const timeouts = { connectionTimeoutMillis: 5_000, query_timeout: CLIENT_TIMEOUT_MS };
  const pool = new pg.Pool({ connectionString, max: POOL_SIZE, ...timeouts });
  // The pool discards an idle connection that has failed, and opens another for the next query.
  pool.on('error', () => undefined);
  return pool;
}
