/**
 * Records who made which request, and whether it was allowed. It covers requests that change the cluster, its nodes or
 * its users, and all rejected requests. The most recent records are kept in memory, and each is written as a line to
 * the node's log or to a dedicated file.
 */
import { appendFile } from 'node:fs/promises';
import type { Caller, Refusal } from '../../model/security/access.ts';
import type { NodeId } from '../../model/ids.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { AuditRecord, RecordOptions } from '../../api/access/access-control.ts';
import { errorMessage } from '../../model/text/error-text.ts';

const RECORDS_MAX = 1_000;
/**
 * The maximum rate of log lines, because a rejected caller can retry immediately. Excess lines are counted but not
 * written.
 */
const LINES_PER_SECOND = 100;
/**
 * The number of bulk requests with the same user and method that are recorded per minute, and that are kept in memory.
 * Otherwise, retrying 1,000 dead letters would displace all other records, and use up the lines of each second.
 */
const BULK_RECORDS_MAX = 10;

export interface AuditLogOptions {
  /** The path of the audit file, which gets one line per record. If it is undefined, records go to the logger. */
  readonly file: string | undefined;
  readonly logger: Logger;
  /** Returns the current time in Unix milliseconds. */
  readonly wall: () => number;
  /** Returns the index of the last log entry that this node has applied. */
  readonly appliedIndex: () => number;
  readonly onRefused?: (record: AuditRecord) => void;
}

interface PendingLine {
  readonly time: string;
  readonly fields: Parameters<Logger['log']>[2];
}

export class AuditLog {
  readonly #options: AuditLogOptions;
  readonly #newest: AuditRecord[] = [];
  #second = 0;
  #linesInSecond = 0;
  #unwritten = 0;
  #minute = 0;
  readonly #bulkInMinute: Map<string, number> = new Map();
  /** For each record of a bulk request, its user and method. */
  readonly #bulkSources: WeakMap<AuditRecord, string> = new WeakMap();
  readonly #pending: PendingLine[] = [];
  #writing: Promise<void> | undefined;

  constructor(options: AuditLogOptions) {
    this.#options = options;
  }

  /** Returns the most recent `limit` records, oldest first. */
  read(limit: number): readonly AuditRecord[] {
    return this.#newest.slice(-limit);
  }

  add(
    { address }: Caller,
    who: { readonly user: string | undefined; readonly node: NodeId | undefined },
    method: string,
    refusal: Refusal | undefined,
    { isBulk = false, logIndex }: RecordOptions = {},
  ): void {
    const { wall, appliedIndex } = this.#options;
    const outcome = refusal?.reason ?? 'allowed';
    const record = { at: wall(), address, ...who, method, outcome, logIndex: logIndex ?? appliedIndex() };
    if (isBulk && !this.#admitBulk(record)) return;
    this.#newest.push(record);
    if (this.#newest.length > RECORDS_MAX) this.#newest.shift();
    this.#write(record);
    if (refusal !== undefined) this.#options.onRefused?.(record);
  }

  /** Resolves when all pending lines have been written to the file. */
  async written(): Promise<void> {
    await this.#writing;
  }

  /** Returns false if the record is only counted. Otherwise, it makes room among the records with the same source. */
  #admitBulk(record: AuditRecord): boolean {
    const minute = Math.floor(record.at / 60_000);
    if (minute !== this.#minute) this.#bulkInMinute.clear();
    this.#minute = minute;
    const source = JSON.stringify([record.user, record.node, record.method]);
    const count = this.#bulkInMinute.get(source) ?? 0;
    if (count >= BULK_RECORDS_MAX) {
      this.#unwritten += 1;
      return false;
    }
    this.#bulkInMinute.set(source, count + 1);
    this.#bulkSources.set(record, source);
    const oldest = this.#newest.filter((kept) => this.#bulkSources.get(kept) === source).at(-BULK_RECORDS_MAX);
    if (oldest !== undefined) this.#newest.splice(this.#newest.indexOf(oldest), 1);
    return true;
  }

  #write({ at, ...record }: AuditRecord): void {
    const { file, logger } = this.#options;
    const second = Math.floor(at / 1_000);
    if (second !== this.#second) {
      this.#second = second;
      this.#linesInSecond = 0;
    }
    this.#linesInSecond += 1;
    if (this.#linesInSecond > LINES_PER_SECOND) {
      this.#unwritten += 1;
      return;
    }
    const fields = { ...record, ...(this.#unwritten > 0 && { notWritten: this.#unwritten }) };
    this.#unwritten = 0;
    if (file === undefined) return logger.log('info', 'audit', fields);
    this.#pending.push({ time: new Date(at).toISOString(), fields });
    this.#writing ??= this.#append(file);
  }

  /** Records that cannot be written to the file go to the node's log, as errors so that every log level has them. */
  async #append(file: string): Promise<void> {
    const { logger } = this.#options;
    while (this.#pending.length > 0) {
      const lines = this.#pending.splice(0);
      const text = lines.map(({ time, fields }) => `${JSON.stringify({ time, ...fields })}\n`).join('');
      await appendFile(file, text, { mode: 0o600 }).catch((error: unknown) => {
        logger.log('error', 'auditFailed', { file, error: errorMessage(error) });
        for (const { fields } of lines) logger.log('error', 'audit', fields);
      });
    }
    this.#writing = undefined;
  }
}
