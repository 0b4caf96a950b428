/** Keeps entities in the PostgreSQL table `funknode_entities`, which it creates if necessary. */
import { randomInt } from 'node:crypto';
import { createRequire } from 'node:module';
import { withTimeLimit } from '../api/abortable.ts';
import { InvalidArgumentError } from '../base/arguments.ts';
import { errorMessage } from '../model/text/error-text.ts';
import { EntityError } from './errors.ts';
import type { Change, Due, Row, RowVersion, Store } from './store.ts';

/** The part of a `pg.Pool` that entities use. */
export interface PostgresPool {
  query(text: string, values?: unknown[]): Promise<{ readonly rows: readonly unknown[] }>;
}

interface OwnPool extends PostgresPool {
  on(event: 'error', listener: () => void): void;
  end(): Promise<void>;
}

/** The lock is needed because concurrent `CREATE TABLE IF NOT EXISTS` statements can fail. */
const CREATE = `DO $$ BEGIN
  IF to_regclass('funknode_entities') IS NULL THEN
    PERFORM pg_advisory_xact_lock(hashtext('funknode_entities'));
    CREATE TABLE IF NOT EXISTS funknode_entities (
      name text COLLATE "C", entity text COLLATE "C", version bigint NOT NULL, token bigint NOT NULL, due_at bigint,
      meta text NOT NULL, state text NOT NULL, PRIMARY KEY (name, entity));
    CREATE INDEX IF NOT EXISTS funknode_entities_due ON funknode_entities (name, due_at, entity)
      WHERE due_at IS NOT NULL;
  END IF;
END $$`;

const READ = 'SELECT version, token, due_at, meta, state FROM funknode_entities WHERE name = $1 AND entity = $2';

/** The redundant `= ANY($2)` conditions make the planner use the primary key while the table has no statistics. */
const WRITE = `WITH c AS (
  SELECT * FROM unnest($2::text[], $3::bigint[], $4::bigint[], $5::bigint[], $6::text[], $7::text[])
    AS c(entity, expected, token, due_at, meta, state)
), inserted AS (
  INSERT INTO funknode_entities SELECT $1, entity, $8, token, due_at, meta, state FROM c WHERE expected = 0
  ON CONFLICT DO NOTHING RETURNING entity
), updated AS (
  UPDATE funknode_entities e SET version = $8, token = c.token, due_at = c.due_at, meta = c.meta, state = c.state FROM c
  WHERE e.name = $1 AND e.entity = ANY($2) AND e.entity = c.entity AND e.version = c.expected AND c.meta IS NOT NULL
  RETURNING e.entity
), deleted AS (
  DELETE FROM funknode_entities e USING c
  WHERE e.name = $1 AND e.entity = ANY($2) AND e.entity = c.entity AND e.version = c.expected AND c.meta IS NULL
  RETURNING e.entity
) TABLE inserted UNION ALL TABLE updated UNION ALL TABLE deleted`;

const DUE = `SELECT entity, due_at FROM funknode_entities
  WHERE name = $1 AND due_at < $2 AND (due_at, entity) > ($3, $4) ORDER BY due_at, entity LIMIT $5`;

/** SQLSTATE codes for bad data, a failed login, a missing database or privilege, an exceeded limit and a full disk. */
const PERMANENT_ERROR = /^(?:22|28|3D|3F|42|54)[0-9A-Z]{3}$|^53100$/;

const QUERY_MS = 10_000;

type Columns = Readonly<Record<'entity' | 'version' | 'token' | 'meta' | 'state', string> & { due_at: string | null }>;

export class PostgresStore implements Store {
  readonly #pool: PostgresPool;
  readonly #ownPool: OwnPool | undefined;
  readonly #name: string;
  #created: Promise<unknown> | undefined;

  constructor(database: string | PostgresPool, name: string) {
    this.#ownPool = typeof database === 'string' ? openPool(database) : undefined;
    this.#pool = this.#ownPool ?? (database as PostgresPool);
    this.#name = name;
  }

  async read(entity: string): Promise<(Row & RowVersion) | undefined> {
    const [row] = await this.#query(READ, [entity]);
    if (row === undefined) return undefined;
    const dueAt = row.due_at === null ? undefined : Number(row.due_at);
    return { version: Number(row.version), token: Number(row.token), dueAt, meta: row.meta, state: row.state };
  }

  async write(changes: readonly Change[]): Promise<readonly (number | undefined)[]> {
    // A counter would start again when a row is deleted and recreated, so versions are random.
    const version = randomInt(1, 2 ** 48);
    const rows = await this.#query(WRITE, [
      changes.map(({ entity }) => entity),
      changes.map(({ from }) => from.version),
      ...(['token', 'dueAt', 'meta', 'state'] as const).map((column) => changes.map(({ to }) => to?.[column] ?? null)),
      version,
    ]);
    const written = new Set(rows.map(({ entity }) => entity));
    return changes.map(({ entity }) => (written.has(entity) ? version : undefined));
  }

  async due(before: number, after: Due | undefined, limit: number): Promise<readonly Due[]> {
    const rows = await this.#query(DUE, [before, after?.dueAt ?? -1, after?.entity ?? '', limit]);
    return rows.map((row) => ({ entity: row.entity, dueAt: Number(row.due_at) }));
  }

  async close(): Promise<void> {
    await this.#ownPool?.end();
  }

  async #query(text: string, values: readonly unknown[]): Promise<readonly Columns[]> {
    // The application's own pool may have no timeouts.
    const query = (sql: string, parameters?: unknown[]): ReturnType<PostgresPool['query']> =>
      withTimeLimit(this.#pool.query(sql, parameters), QUERY_MS, () => new Error('the query timed out'));
    try {
      this.#created ??= query(CREATE).catch((error: unknown) => {
        this.#created = undefined;
        throw error;
      });
      await this.#created;
      return (await query(text, [this.#name, ...values])).rows as readonly Columns[];
    } catch (error) {
      const code = String((error as { readonly code?: unknown }).code);
      const message = `PostgreSQL: ${errorMessage(error) || code}`;
      if (PERMANENT_ERROR.test(code)) throw new EntityError('FUNK_STORE_REFUSED', message, { cause: error });
      throw new Error(message, { cause: error });
    }
  }
}

function openPool(connectionString: string): OwnPool {
  let pg: { readonly Pool: new (options: object) => OwnPool };
  try {
    pg = createRequire(import.meta.url)('pg') as typeof pg;
  } catch (cause) {
    throw new InvalidArgumentError('options.postgres requires the package pg: run `npm install pg`', { cause });
  }
  const pool = new pg.Pool({ connectionString, connectionTimeoutMillis: 5_000, query_timeout: QUERY_MS });
  // The pool discards an idle connection that has failed, and opens another for the next query.
  pool.on('error', () => undefined);
  return pool;
}
