/** A register model that supports read, write and compare-and-swap (`exchange`). */
import type { Model, Operation, Verdict } from './linearizability.ts';

export type RegisterInput =
  | { readonly kind: 'read'; readonly key: string }
  | { readonly kind: 'write'; readonly key: string; readonly value: number }
  | { readonly kind: 'exchange'; readonly key: string; readonly expected: number; readonly value: number };

/** The value that was read, the value found by an exchange, or the value that a write stored. */
export type RegisterOutput = number;

export type RegisterOperation = Operation<RegisterInput, RegisterOutput>;

/** The value of a register that was never written. */
export const EMPTY_REGISTER = 0;

export const REGISTER: Model<number, RegisterInput, RegisterOutput> = {
  initial: EMPTY_REGISTER,
  step(state, input, output) {
    if (input.kind === 'read') return output === undefined || output === state ? state : undefined;
    if (input.kind === 'write') return input.value;
    if (output !== undefined && output !== state) return undefined;
    return state === input.expected ? input.value : state;
  },
  keyOf: String,
};

/** Describes an illegal history, with one operation per line and the longest valid ordering. */
export function describeIllegal(
  operations: readonly RegisterOperation[],
  { longest, stuckAt }: Extract<Verdict, { kind: 'illegal' }>,
): string {
  const line = (index: number): string => formatOperation(operations[index] as RegisterOperation);
  return `after ${longest.slice(-8).map(line).join('; ')}, there is no valid position for ${line(stuckAt)}`;
}

function formatOperation({ client, input, output, call, return: end }: RegisterOperation): string {
  const what =
    input.kind === 'read'
      ? 'read'
      : input.kind === 'write'
        ? `write ${input.value}`
        : `exchange ${input.expected} for ${input.value}`;
  return `[${call}..${end}] client ${client} ${what} of ${input.key} = ${output ?? 'unknown'}`;
}
