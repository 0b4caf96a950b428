/** A name that was passed to `--join`, and the addresses that it resolves to. */
import type { Endpoint } from '../endpoint.ts';

export interface JoinName {
  /** The name as it was specified, such as `db1` or `10.0.0.1:7946`. */
  readonly name: string;
  /** The addresses that the name currently resolves to. */
  readonly addresses: readonly Endpoint[];
  /** The reason why the name could not be resolved. */
  readonly problem?: string;
}
