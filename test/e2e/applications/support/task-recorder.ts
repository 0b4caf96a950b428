/**
 * The database of `programs/task-applications.ts`. It fences writes by their tokens alone, as a user's database would,
 * and then judges the outcome by the processes that sent them.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { createInterface } from 'node:readline';

export interface Statement {
  /** `deliver` passes a message to a system that knows no tokens. `close` reports that the task is about to return. */
  readonly kind: 'claim' | 'write' | 'deliver' | 'close';
  readonly id: number;
  readonly pid: number;
  readonly row: string;
  readonly token: number;
  readonly position: number;
}

interface Row {
  token: number;
  position: number;
  /** The process whose claim was accepted last. */
  claimant: number;
  delivered: number;
  readonly running: Set<number>;
  /** Whether the claimant has written since the last `reset`. */
  isWritten: boolean;
}

const FENCED = -1;

export class TaskRecorder {
  /** What must never happen. */
  readonly violations: string[] = [];
  /** What may happen only if a process is killed or paused. */
  anomalies: Record<'overlaps' | 'duplicates' | 'fenced', number> = { overlaps: 0, duplicates: 0, fenced: 0 };
  moves = 0;
  readonly #rows: Map<string, Row> = new Map();
  readonly #server: Server = createServer({ noDelay: true }, (socket) => {
    let pid = 0;
    createInterface(socket)
      .on('line', (line) => {
        const statement = JSON.parse(line) as Statement;
        pid = statement.pid;
        socket.write(`[${statement.id},${this.#execute(statement)}]\n`);
      })
      .on('error', () => socket.destroy());
    socket.on('error', () => socket.destroy());
    socket.on('close', () => {
      for (const { running } of this.#rows.values()) running.delete(pid);
    });
  });

  async listen(): Promise<number> {
    await once(this.#server.listen(0, '127.0.0.1').unref(), 'listening');
    return (this.#server.address() as AddressInfo).port;
  }

  reset(): void {
    this.anomalies = { overlaps: 0, duplicates: 0, fenced: 0 };
    this.moves = 0;
    this.forgetWrites();
  }

  forgetWrites(): void {
    for (const row of this.#rows.values()) row.isWritten = false;
  }

  /** Returns the process of each row that has exactly one task, which has written since `forgetWrites`. */
  served(): Map<string, number> {
    const rows = [...this.#rows].filter(
      ([, row]) => row.isWritten && row.running.size === 1 && row.running.has(row.claimant),
    );
    return new Map(rows.map(([name, { claimant }]) => [name, claimant]));
  }

  isRunning(row: string): boolean {
    return (this.#rows.get(row)?.running.size ?? 0) > 0;
  }

  #execute(statement: Statement): number {
    const { kind, pid, token, position } = statement;
    const row = this.#rows.get(statement.row) ?? {
      token: 0,
      position: 0,
      claimant: 0,
      delivered: 0,
      running: new Set(),
      isWritten: false,
    };
    this.#rows.set(statement.row, row);
    const violate = (what: string): void => void this.violations.push(`${what}: ${JSON.stringify(statement)}`);
    if (kind === 'close') row.running.delete(pid);
    else if (kind === 'deliver') {
      if (position > row.delivered + 1) violate('a message was skipped');
      if (position <= row.delivered) this.anomalies.duplicates += 1;
      row.delivered = Math.max(row.delivered, position);
    } else if (kind === 'claim' ? token < row.token : token !== row.token) {
      this.anomalies.fenced += 1;
      return FENCED;
    } else if (kind === 'write') {
      if (pid !== row.claimant) violate('a former owner has written');
      Object.assign(row, { position, isWritten: true });
    } else {
      if (pid !== row.claimant && token === row.token) violate('the token has not risen');
      if (row.running.has(pid)) violate('the key runs twice in one process');
      if (row.running.size > 0) this.anomalies.overlaps += 1;
      if (pid !== row.claimant) this.moves += 1;
      Object.assign(row, { token, claimant: pid, isWritten: false });
      row.running.add(pid);
    }
    return row.position;
  }
}
