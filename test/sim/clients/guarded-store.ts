/**
 * An application's external store with one value per shard. As ownership.md requires, it rejects any fencing token
 * lower than one it has seen (SH-6). It never fails or loses data, so any failure in a run is caused by the cluster.
 */
import { EMPTY_REGISTER } from '../history/register.ts';
import { Violation } from '../checkers/violation.ts';

interface Cell {
  token: number;
  value: number;
}

export class GuardedStore {
  readonly #cells: Map<string, Cell> = new Map();
  refused = 0;

  /** Records the token and returns the value, or returns undefined if a higher token has been seen. */
  open(key: string, token: number): number | undefined {
    const cell = this.#cells.get(key) ?? { token, value: EMPTY_REGISTER };
    this.#cells.set(key, cell);
    if (token < cell.token) {
      this.refused += 1;
      return undefined;
    }
    cell.token = token;
    return cell.value;
  }

  write(key: string, token: number, value: number): boolean {
    const cell = this.#cells.get(key);
    if (cell === undefined) throw new Violation(`${key} is written to before it was opened`);
    if (token < cell.token) {
      this.refused += 1;
      return false;
    }
    cell.token = token;
    cell.value = value;
    return true;
  }
}
