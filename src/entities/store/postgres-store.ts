/** Keeps entities in the PostgreSQL table `funknode_entities`, which it creates if necessary. */
import { randomInt, randomUUID } from 'node:crypto';
import { withTimeLimit } from '../../api/abortable.ts';
import { Confidential, type PostgresPool, PostgresQueries, type SqlValue } from './postgres-queries.ts';
import type { Change, Due, Row, RowVersion, EntityStore } from './store.ts';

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

const LIST = `SELECT * FROM funknode_entities WHERE name = $1 AND entity > $2 AND entity < $3 ORDER BY entity LIMIT $4`;

/**
 * Each application has one row under a name that no application can have. Its `meta` identifies the database, its
 * `state` is the last cluster that used it, and its `token` is the base of that cluster's fencing tokens.
 */
const IDENTITY = `name = '.applications' AND entity = $1`;
const READ_IDENTITY = `SELECT meta FROM funknode_entities WHERE ${IDENTITY}`;
const CREATE_IDENTITY = `INSERT INTO funknode_entities VALUES ('.applications', $1, 1, 0, NULL, $2, '')
  ON CONFLICT DO NOTHING`;
/** The step is more than the log entries of a cluster's life, and leaves room for 131,072 clusters. */
const TAKE_OVER = `UPDATE funknode_entities
  SET token = token + CASE WHEN state IN ('', $2) THEN 0 ELSE ${2 ** 36} END, state = $2 WHERE ${IDENTITY} RETURNING token`;

/** A second such row has the name of the cluster that the application's entities belong to. */
const OWNER = `name = '.clusters' AND entity = $1`;
const READ_OWNER = `SELECT meta FROM funknode_entities WHERE ${OWNER}`;
const CREATE_OWNER = `INSERT INTO funknode_entities VALUES ('.clusters', $1, 1, 0, NULL, $2, '') ON CONFLICT DO NOTHING`;

const CHECK_MS = 2_000;

type Columns = Readonly<Record<'entity' | 'version' | 'token' | 'meta' | 'state', string> & { due_at: string | null }>;

export class PostgresStore implements EntityStore {
  readonly #queries: PostgresQueries;
  readonly #name: string;
  #created: Promise<unknown> | undefined;
  #checking: Promise<void> | undefined;

  constructor(database: string | PostgresPool, name: string) {
    this.#queries = new PostgresQueries(database);
    this.#name = name;
  }

  /** Rejects unless the database responds in time, and can save entities. */
  async check(): Promise<void> {
    this.#checking ??= this.#queries.check().finally(() => {
      this.#checking = undefined;
    });
    await withTimeLimit(this.#checking, CHECK_MS, () => new Error('PostgreSQL: the database does not respond'));
  }

  /** Resolves with an ID that is the same for every address of the database, and for its replicas. */
  identify(): Promise<string> {
    return this.#readOrCreate(READ_IDENTITY, CREATE_IDENTITY, randomUUID());
  }

  /** Assigns the entities to the cluster unless they belong to one. Resolves with the name of their cluster. */
  claim(clusterName: string): Promise<string> {
    return this.#readOrCreate(READ_OWNER, CREATE_OWNER, clusterName);
  }

  /** Returns the statement with which an operator assigns the entities to another cluster. */
  handOverStatement(clusterName: string): string {
    const quote = (text: string): string => `'${text.replaceAll("'", "''")}'`;
    return `UPDATE funknode_entities SET meta = ${quote(clusterName)} WHERE ${OWNER.replace('$1', () => quote(this.#name))}`;
  }

  /** Resolves with a number that exceeds the fencing tokens of the clusters that have used the database before. */
  async tokenBase(cluster: string): Promise<number> {
    return Number((await this.#query(TAKE_OVER, [cluster]))[0]?.token ?? 0);
  }

  async read(entity: string): Promise<(Row & RowVersion) | undefined> {
    const [row] = await this.#query(READ, [entity]);
    return row && toRow(row);
  }

  /** Lists the rows of a class whose keys follow `after`. */
  async list(className: string, after: string, limit: number): Promise<[entity: string, Row][]> {
    const rows = await this.#query(LIST, [`${className}/${after}`, `${className}0`, limit]);
    return rows.map((row) => [row.entity, toRow(row)]);
  }

  async write(changes: readonly Change[]): Promise<readonly (number | undefined)[]> {
    // A counter would start again when a row is deleted and recreated, so versions are random.
    const version = randomInt(1, 2 ** 48);
    const rows = await this.#query(WRITE, [
      changes.map(({ entity }) => entity),
      changes.map(({ from }) => from.version),
      ...(['token', 'dueAt'] as const).map((column) => changes.map(({ to }) => to?.[column] ?? null)),
      // The receipts in `meta` contain the results of calls.
      ...(['meta', 'state'] as const).map((column) => new Confidential(changes.map(({ to }) => to?.[column] ?? null))),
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
    await this.#queries.close();
  }

  async #readOrCreate(read: string, create: string, meta: string): Promise<string> {
    for (;;) {
      const [row] = await this.#query(read, []);
      if (row !== undefined) return row.meta;
      await this.#query(create, [meta]);
    }
  }

  async #query(text: string, values: readonly SqlValue[]): Promise<readonly Columns[]> {
    this.#created ??= this.#queries.run(CREATE).catch((error: unknown) => {
      this.#created = undefined;
      throw error;
    });
    await this.#created;
    return (await this.#queries.run(text, [this.#name, ...values])) as readonly Columns[];
  }
}

function toRow({ version, token, due_at: dueAt, meta, state }: Columns): Row & RowVersion {
  return {
    version: Number(version),
    token: Number(token),
    dueAt: dueAt === null ? undefined : Number(dueAt),
    meta,
    state,
  };
}
