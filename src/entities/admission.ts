/**
 * Decides whether this node may host entities. The cluster records its application's store and classes, and a node that
 * disagrees with that record takes no shards. Afterwards, the node checks its database once a second.
 */
import type { Timer } from '../model/ports/timers.ts';
import type { ENTITY_STATES } from '../model/gossip/tags.ts';
import { errorMessage } from '../model/text/error-text.ts';
import type { BaseContext } from './base-context.ts';
import { areRelated, type Manifest } from './classes.ts';
import { EntityError } from './errors.ts';
import { isRefusal } from './store/store.ts';

interface ApplicationRecord {
  /** The ID of the database, or an empty string for the cluster's store. */
  readonly database: string;
  readonly tokenBase: number;
  readonly classes: Manifest;
  /** The node that wrote the record, and when. */
  readonly node: string;
  readonly at: number;
}

const INTERVAL_MS = 1_000;
/** The number of consecutive checks after which the database counts as down, or as available again. */
const CHECKS_NEEDED = 3;
/** The time that a node may need after writing the record until the others see its endpoint. */
const PUBLISH_MS = 3_000;

interface AdmissionContext extends BaseContext {
  onAdmissionChanged(): void;
}

export class Admission {
  isAdmitted = false;
  refusal: Error | undefined;
  /** The reason why the last check failed. */
  problem: string | undefined;
  /** This is added to fencing tokens, so that they exceed those of earlier clusters on the same database. */
  tokenBase = 0;
  readonly #runtime: AdmissionContext;
  /** A node that was already running keeps its shards during the check. */
  readonly #isLate: boolean;
  #cluster = '';
  #isChecking = false;
  #isDown = false;
  /** The number of consecutive checks that contradict `#isDown`. */
  #streak = 0;
  #timer: Timer | undefined;

  constructor(runtime: AdmissionContext) {
    this.#runtime = runtime;
    this.#isLate = runtime.node.state !== 'Invalid';
  }

  get state(): (typeof ENTITY_STATES)[number] | undefined {
    if (!this.#runtime.isHost) return undefined;
    if (this.refusal !== undefined) return 'refused';
    if (!this.isAdmitted && !this.#isLate) return this.#isDown ? 'refused' : 'checking';
    return this.#isDown ? 'down' : this.#streak > 0 ? 'doubt' : undefined;
  }

  /** A node that cannot reach its database can still call the entities on other nodes. */
  get mayCall(): boolean {
    return this.isAdmitted || !this.#runtime.isHost || this.#isDown;
  }

  /** Called while the node has a leader. A node that moves to another cluster must be admitted again. */
  join(cluster: string): void {
    if (cluster === this.#cluster) return;
    this.#cluster = cluster;
    this.isAdmitted = false;
    if (!this.#isChecking) void this.#check();
  }

  close(): void {
    this.#timer?.cancel();
  }

  async #check(): Promise<void> {
    const runtime = this.#runtime;
    const cluster = this.#cluster;
    const { state, isAdmitted, refusal } = this;
    this.close();
    this.#isChecking = true;
    let failure: unknown;
    try {
      await runtime.database?.check();
      if (!isAdmitted) this.isAdmitted = (await this.#apply()) && cluster === this.#cluster;
    } catch (error) {
      failure = error;
    }
    this.#isChecking = false;
    if (runtime.isClosed) return;
    this.problem = failure === undefined ? undefined : errorMessage(failure);
    this.refusal = !isAdmitted && failure instanceof EntityError ? failure : undefined;
    if (this.isAdmitted && !isAdmitted) {
      this.#isDown = false;
      this.#streak = 0;
    } else if (this.refusal === undefined) this.#count(failure);
    else if (refusal === undefined) runtime.report(failure, 'starting to host entities');
    if (this.state !== state || this.isAdmitted !== isAdmitted || this.refusal?.message !== refusal?.message)
      runtime.onAdmissionChanged();
    if (this.isAdmitted && runtime.database === undefined) return;
    this.#timer = runtime.timers.after(INTERVAL_MS, () => void this.#check());
    this.#timer.keepAlive(false);
  }

  #count(failure: unknown): void {
    this.#streak = (failure !== undefined) === this.#isDown ? 0 : this.#streak + 1;
    if (this.#streak < CHECKS_NEEDED) return;
    this.#isDown = !this.#isDown;
    this.#streak = 0;
    if (this.#isDown) this.#runtime.report(failure, 'checking the store');
  }

  /** Resolves with false if it is too early to decide. Throws an `EntityError` if this node is refused. */
  async #apply(): Promise<boolean> {
    const { node, database, classes, wall } = this.#runtime;
    const own = { database: (await database?.identify()) ?? '', classes: classes.manifest(), node: node.id };
    for (const key = this.#key(); ;) {
      const found = await node.kv.get(key);
      const record = found && (JSON.parse(found.text) as ApplicationRecord);
      const isSameStore = record?.database === own.database;
      const agrees = record === undefined || (isSameStore && areRelated(own.classes, record.classes));
      if (!agrees && !(await this.#mayReplace(record, own.database))) return false;
      // A node that is refused for using the wrong database must not claim it.
      await this.#claimDatabase();
      this.tokenBase = isSameStore ? record.tokenBase : ((await database?.tokenBase(this.#cluster)) ?? 0);
      if (isSameStore && JSON.stringify(record.classes) === JSON.stringify(own.classes)) return true;
      const value = JSON.stringify({ ...own, tokenBase: this.tokenBase, at: wall() } satisfies ApplicationRecord);
      const isUnchanged = { key, target: 'modRevision', relation: 'equal', operand: found?.modRevision ?? 0 } as const;
      try {
        if ((await node.kv.txn([isUnchanged], [{ kind: 'put', key, value }])).succeeded) return true;
      } catch (error) {
        // A full store must not keep out the nodes through which entities are deleted.
        if (isRefusal(error)) return true;
        throw error;
      }
    }
  }

  /** Two clusters would each run the same entities and alarms, and overwrite each other's state. */
  async #claimDatabase(): Promise<void> {
    const { node, database } = this.#runtime;
    if (database === undefined) return;
    const owner = await database.claim(node.clusterName);
    if (owner === node.clusterName) return;
    throw this.#refuse(
      `the entities in this database belong to the cluster "${owner}". Use another database, or set another name in ` +
        `entities(). If that cluster no longer uses this database, as after a rename or in a copy of the database, ` +
        `run: ${database.handOverStatement(node.clusterName)}`,
    );
  }

  async #mayReplace(record: ApplicationRecord, database: string): Promise<boolean> {
    const { node, settings, classes, clusterStore, wall } = this.#runtime;
    const host = [...node.endpoints(settings.name).keys()].find((id) => id !== node.id);
    const isUnused = host === undefined && record.database === '' && (await clusterStore.list('', '', 1)).length === 0;
    if (record.database !== database && !isUnused) {
      const own = record.database !== '' && database !== '' ? 'another database' : describeStore(database);
      throw this.#refuse(
        `the cluster keeps its entities in ${describeStore(record.database)}, but this node uses ${own}. Check the ` +
          `option postgres. To start over in another store, set another name in entities(), or stop the other nodes ` +
          `from hosting entities and run "funkctl kv del ${this.#key()}"`,
      );
    }
    if (host === undefined) return record.node === node.id || Math.abs(wall() - record.at) > PUBLISH_MS;
    const [theirs, ours] = [record.classes, classes.manifest()].map((manifest) => Object.keys(manifest).join(', '));
    throw this.#refuse(
      `node ${host} runs another application, whose classes (${theirs}) have no method in common with these ` +
        `(${ours}). Give each application its own clusterName`,
    );
  }

  #refuse(reason: string): EntityError {
    const { clusterName } = this.#runtime.node;
    return new EntityError('FUNK_ENTITIES_REFUSED', `cluster "${clusterName}" refuses this node's entities: ${reason}`);
  }

  #key(): string {
    return `funknode-applications/${this.#runtime.settings.name}`;
  }
}

function describeStore(database: string): string {
  return database === '' ? "the cluster's key-value store" : 'PostgreSQL';
}
