/**
 * Records who made which request, and whether it was allowed. It covers requests that change the cluster, its nodes or
 * its users, and all rejected requests. The most recent records are kept in memory, and each is written as a line to
 * the node's log or to a dedicated file.
 */
import { appendFile } from 'node:fs/promises';
import type { Caller, Refusal } from '../../model/security/access.ts';
import type { NodeId } from '../../model/ids.ts';
import type { Logger } from '../../model/ports/logger.ts';
import type { AuditRecord } from '../../api/access/access-control.ts';
import { errorMessage } from '../../model/text/error-text.ts';

const RECORDS_MAX = 1_000;
/**
 * The maximum rate of log lines, because a rejected caller can retry immediately. Excess lines are counted but not
 * written.
 */
const LINES_PER_SECOND = 100;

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
  ): void {
    const { wall, appliedIndex } = this.#options;
    const outcome = refusal?.reason ?? 'allowed';
    const record = { at: wall(), address, ...who, method, outcome, logIndex: appliedIndex() };
    this.#newest.push(record);
    if (this.#newest.length > RECORDS_MAX) this.#newest.shift();
    this.#write(record);
    if (refusal !== undefined) this.#options.onRefused?.(record);
  }

  /** Resolves when all pending lines have been written to the file. */
  async written(): Promise<void> {
    await this.#writing;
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
