/**
 * Sends queries to PostgreSQL without exceeding the pool. A client that merely gives up on a blocked query leaves its
 * server process behind, so the server itself must end each query first.
 *
 * The server cannot end a commit that waits for a synchronous standby: `statement_timeout` no longer applies, and the
 * process does not notice that its client has left. No further queries are sent while the check finds such a commit.
 */
import { createRequire } from 'node:module';
import { withTimeLimit } from '../../api/abortable.ts';
import { InvalidArgumentError } from '../../base/arguments.ts';
import { errorMessage } from '../../model/text/error-text.ts';
import { EntityError } from '../errors.ts';

/** The part of a `pg.Pool` that entities use. */
export interface PostgresPool {
  query(text: string, values?: unknown[]): Promise<{ readonly rows: readonly unknown[] }>;
}

/** A pool from the package `pg`, or one that is derived from it. */
interface PgPool {
  readonly totalCount: number;
  query(query: string | PgQuery): ReturnType<PostgresPool['query']>;
  connect(): Promise<PgClient>;
  on?(event: 'error' | 'acquire', listener: (client: PgClient) => void): void;
  end(): Promise<void>;
}

interface PgQuery {
  readonly text: string;
  readonly values?: readonly unknown[];
  readonly query_timeout: number;
}

interface PgClient {
  query(query: PgQuery): ReturnType<PostgresPool['query']>;
  release(isBroken: boolean): void;
  off(event: 'error', listener: () => void): void;
  on(event: 'error', listener: () => void): void;
  on(event: 'notice', listener: (notice: { readonly routine?: string }) => void): void;
}

export type SqlValue = string | number | null | readonly SqlValue[] | Confidential;

/** A `text[]` that must not appear in a query's text, which server logs, `pg_stat_activity` and tracers record. */
export class Confidential {
  readonly texts: readonly (string | null)[];

  constructor(texts: readonly (string | null)[]) {
    this.texts = texts;
  }
}

/** SQLSTATE codes for bad data, a failed login, a missing database or privilege, an exceeded limit and a full disk. */
const PERMANENT_ERROR = /^(?:22|28|3D|3F|42|54)[0-9A-Z]{3}$|^53100$/;
const SERVER_TIMEOUT_MS = 5_000;
const CLIENT_TIMEOUT_MS = 10_000;
const POOL_SIZE = 10;
/** Starts each query, so that the check can tell them from those of the application. */
const MARK = '/* funknode */';
const SETTINGS: string = `SET LOCAL statement_timeout = ${SERVER_TIMEOUT_MS}; SET LOCAL client_min_messages = warning`;
const SETTING = 'funknode.value';
const STANDBY_IS_DOWN = 'FN001';

/**
 * An error makes the pool replace the connection, which may lead to a server that is no longer the primary. A role can
 * see the activity of its own connections, including those of other nodes and of processes that have exited.
 */
const CHECK = `DO $$ BEGIN
  IF current_setting('transaction_read_only')::boolean THEN RAISE 'the database is read-only'; END IF;
  IF current_setting('synchronous_standby_names', true) <> '' THEN
    BEGIN
      PERFORM FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE '${MARK}%'
        AND query_start < now() - interval '${SERVER_TIMEOUT_MS} milliseconds';
      IF FOUND THEN
        RAISE 'commits are waiting for a synchronous standby; restore it, or change synchronous_standby_names'
          USING ERRCODE = '${STANDBY_IS_DOWN}';
      END IF;
    EXCEPTION WHEN insufficient_privilege THEN NULL;
    END;
  END IF;
END $$`;

/** The number of commits in each pool whose wait for a standby has been canceled. */
const CANCELED_WAITS: WeakMap<PgPool, number> = new WeakMap();

export class PostgresQueries {
  readonly #pool: PostgresPool;
  readonly #pgPool: PgPool | undefined;
  readonly #isOwnPool: boolean;
  /** The error of the check, from the time it finds waiting commits until it succeeds. */
  #stall: unknown;
  /** The number of further queries that may start. One connection is left for the health check. */
  #free: number;
  #waiting: (() => void)[] = [];
  #nextWaiting: (() => void)[] = [];

  constructor(database: string | PostgresPool) {
    this.#isOwnPool = typeof database === 'string';
    this.#pool = typeof database === 'string' ? openPool(database) : database;
    this.#pgPool = 'totalCount' in this.#pool ? (this.#pool as PgPool) : undefined;
    if (this.#pgPool !== undefined) watchPool(this.#pgPool);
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
      if (this.#stall !== undefined) throw this.#stall;
      return await this.#runNow(text, values);
    } finally {
      // Two stacks form the queue, because `shift` copies a large array.
      if (this.#waiting.length === 0) [this.#waiting, this.#nextWaiting] = [this.#nextWaiting.reverse(), this.#waiting];
      if (this.#waiting.length === 0) this.#free += 1;
      this.#waiting.pop()?.();
    }
  }

  /** Rejects unless the database accepts and replicates writes. It does not touch the table, which may be locked. */
  async check(): Promise<void> {
    try {
      await this.#runNow(CHECK);
      this.#stall = undefined;
    } catch (error) {
      if (codeOf((error as Error).cause) === STANDBY_IS_DOWN) this.#stall = error;
      throw error;
    }
  }

  async close(): Promise<void> {
    if (this.#isOwnPool) await this.#pgPool?.end();
  }

  async #runNow(text: string, values: readonly SqlValue[] = []): Promise<readonly unknown[]> {
    try {
      // The application's own pool may have no timeouts.
      return await withTimeLimit(this.#send(text, values), CLIENT_TIMEOUT_MS, () => new Error('the query timed out'));
    } catch (error) {
      const code = codeOf(error);
      const message = `PostgreSQL: ${errorMessage(error)}`;
      if (PERMANENT_ERROR.test(code)) throw new EntityError('FUNK_STORE_REFUSED', message, { cause: error });
      throw new Error(message, { cause: error });
    }
  }

  /**
   * PgBouncer rejects a timeout among the startup parameters, and passes a session's settings on to other clients. The
   * timeout is therefore set in each query's transaction. Only a query without parameters can do so in one round trip.
   */
  async #send(text: string, values: readonly SqlValue[]): Promise<readonly unknown[]> {
    // Other drivers do not necessarily accept two statements in one query.
    const pool = this.#pgPool;
    if (pool === undefined) {
      const parameters = values.map((value) => (value instanceof Confidential ? value.texts : value));
      return (await this.#pool.query(`${MARK} ${text}`, parameters)).rows;
    }
    const confidential = values.filter((value) => value instanceof Confidential);
    const statement = text.replace(/\$(\d+)/g, (_, number: string) =>
      toExpression(values[Number(number) - 1] ?? null, confidential),
    );
    const canceledBefore = CANCELED_WAITS.get(pool);
    const results = await (confidential.length === 0
      ? pool.query(toQuery(`${SETTINGS}; ${statement}`))
      : queryConfidentially(pool, statement, confidential));
    // The pool does not say which connection ran the query. It is safe to treat another query as uncertain too.
    if (CANCELED_WAITS.get(pool) !== canceledBefore)
      throw new Error('the wait for a synchronous standby was canceled, so the commit may not be replicated');
    return [results].flat().at(confidential.length === 0 ? -1 : 0)?.rows ?? [];
  }
}

/** With a shorter timeout of its own, the pool would replace waiting connections before the check has found them. */
function toQuery(text: string): PgQuery {
  return { text: `${MARK} ${text}`, query_timeout: CLIENT_TIMEOUT_MS };
}

/**
 * Passes the values as parameters, through settings of the transaction. The statement itself cannot have parameters,
 * because it must be sent together with the commit. A process that was paused in between would keep its rows locked.
 */
async function queryConfidentially(
  pool: PgPool,
  statement: string,
  values: readonly Confidential[],
): ReturnType<PostgresPool['query']> {
  const client = await pool.connect();
  // The failure of the connection also rejects the query, but the event would end a process that has no listener.
  const ignore = (): void => undefined;
  client.on('error', ignore);
  let isBroken = true;
  try {
    const stores = values.map((_, at) => `set_config('${SETTING}${at}', $${at + 1}, true) IS NULL`);
    await client.query(toQuery(`BEGIN; ${SETTINGS}`));
    await client.query({ ...toQuery(`SELECT ${stores.join()}`), values: values.map(({ texts }) => texts) });
    const results = await client.query(toQuery(`${statement}; COMMIT`));
    isBroken = false;
    return results;
  } finally {
    client.off('error', ignore);
    client.release(isBroken);
  }
}

function codeOf(error: unknown): string {
  return String((error as { readonly code?: unknown } | null | undefined)?.code);
}

/** Adds listeners to a pool once. They stay, because so do the connections that entities have opened. */
function watchPool(pool: PgPool): void {
  if (CANCELED_WAITS.has(pool)) return;
  CANCELED_WAITS.set(pool, 0);
  // The pool discards an idle connection that has failed, but the event would end a process that has no listener.
  pool.on?.('error', () => undefined);
  const clients = new WeakSet<PgClient>();
  pool.on?.('acquire', (client) => {
    if (clients.has(client)) return;
    clients.add(client);
    // After a cancel request, the server reports success for a commit that is only local, with a warning from this
    // function (syncrep.c). The warning's text depends on the server's language.
    client.on('notice', ({ routine }) => {
      if (routine === 'SyncRepWaitForLSN') CANCELED_WAITS.set(pool, (CANCELED_WAITS.get(pool) ?? 0) + 1);
    });
  });
}

/** The escape syntax does not depend on `standard_conforming_strings`. */
function toExpression(value: SqlValue, confidential: readonly Confidential[]): string {
  if (value === null) return 'NULL';
  if (value instanceof Confidential) return `current_setting('${SETTING}${confidential.indexOf(value)}')`;
  if (typeof value === 'object') return `ARRAY[${value.map((one) => toExpression(one, confidential)).join()}]`;
  return typeof value === 'number' ? `(${value})` : `E'${value.replace(/['\\]/g, '$&$&')}'`;
}

function openPool(connectionString: string): PostgresPool {
  let pg: { readonly Pool: new (options: object) => PostgresPool };
  try {
    pg = createRequire(import.meta.url)('pg') as typeof pg;
  } catch (cause) {
    throw new InvalidArgumentError(
      `options.postgres requires the package pg: run \`npm install pg\` (${errorMessage(cause).split('\n', 1)[0]})`,
      { cause },
    );
  }
  const timeouts = { connectionTimeoutMillis: 5_000, query_timeout: CLIENT_TIMEOUT_MS };
  return new pg.Pool({ connectionString, max: POOL_SIZE, ...timeouts });
}
