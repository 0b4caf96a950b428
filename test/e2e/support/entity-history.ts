/** A history of calls to entities, such as the one that `programs/entity-client.ts` records, and its checker. */
import type { CallOptions } from '../../../src/entities.ts';

/** An entry in a ledger: the ID of the call that appended it, and the fencing token and process that saved it. */
export type Entry = readonly [id: string, token: number, process: number];

/** Times are in milliseconds on the machine's monotonic clock. */
export type Operation = { readonly key: string; readonly start: number; readonly end: number } & (
  | { readonly kind: 'append'; readonly id: string; readonly length: number }
  | { readonly kind: 'read'; readonly length: number }
  | { readonly kind: 'failed'; readonly id: string; readonly code: string; readonly reason?: string }
  /** A method has started that appends `id` to this ledger by a nested call. Its caller may have given up. */
  | { readonly kind: 'started'; readonly id: string }
  /** One run of the method that serves the call `id` has got this outcome from a nested call. */
  | { readonly kind: 'nested'; readonly id: string; readonly outcome: string }
  /** The key of a `reported` operation is the operation whose failure the application has been told about. */
  | { readonly kind: 'armed' | 'rang' | 'reported' }
);

/** Returns options with which a third of the calls are aborted within `ms`, and a sixth time out that early. */
export function impatientOptions(
  random: () => number,
  ms: number,
  after: (callback: () => void, ms: number) => unknown = setTimeout,
): CallOptions {
  const dice = random();
  const delayMs = 1 + Math.floor(random() * ms);
  if (dice >= 1 / 3) return dice < 1 / 2 ? { timeoutMs: delayMs } : {};
  const controller = new AbortController();
  after(() => controller.abort(), delayMs);
  return { signal: controller.signal };
}

/** Returns the violations in a history, given the final entries of each ledger and the rings of each alarm. */
export function checkHistory(
  operations: readonly Operation[],
  ledgers: ReadonlyMap<string, readonly Entry[]>,
  rings: ReadonlyMap<string, number>,
): string[] {
  const violations: string[] = [];
  for (const [key, entries] of ledgers) {
    const own = operations.filter((operation) => operation.key === key);
    violations.push(
      ...[...checkLedger(own, entries), ...checkOrder(own), ...checkNested(own)].map((text) => `${key}: ${text}`),
    );
  }
  for (const { kind, key } of operations)
    if (kind === 'armed' && rings.get(key) !== 1) violations.push(`${key}: the alarm rang ${rings.get(key)} times`);
  return violations;
}

function* checkLedger(operations: readonly Operation[], entries: readonly Entry[]): Generator<string> {
  const ids = new Set<string>();
  for (const [at, [id, token, process]] of entries.entries()) {
    if (ids.has(id)) yield `${id} was applied twice`;
    ids.add(id);
    const [, lastToken = 0, lastProcess] = entries[at - 1] ?? [];
    if (token < lastToken || (token === lastToken && process !== lastProcess))
      yield `${id} was saved by a second owner`;
  }
  for (const operation of operations) {
    if (operation.kind === 'append' && entries[operation.length - 1]?.[0] !== operation.id)
      yield `${operation.id} was acknowledged, but is lost`;
    if (operation.kind === 'started' && !ids.has(operation.id)) {
      const steps = operations.filter((other) => 'id' in other && other.id.split(' ')[0] === operation.id);
      yield `${operation.id} has started, but did not finish: ${JSON.stringify(steps)}`;
    }
    if (operation.kind === 'failed' && operation.code !== 'FUNK_OUTCOME_UNKNOWN' && ids.has(operation.id))
      yield `${operation.id} failed with ${operation.code}, but was applied`;
  }
}

/** A method that runs again must get the same outcomes from its nested calls. */
function* checkNested(operations: readonly Operation[]): Generator<string> {
  const outcomes = new Map<string, string>();
  for (const { id, outcome } of operations.filter((operation) => operation.kind === 'nested')) {
    const other = outcomes.get(id) ?? outcome;
    if (other !== outcome) yield `a nested call of ${id} returned both ${other} and ${outcome}`;
    outcomes.set(id, outcome);
  }
}

/** Each call must see everything that the calls that ended before its start had seen. */
function* checkOrder(operations: readonly Operation[]): Generator<string> {
  const calls = operations.filter((operation) => 'length' in operation);
  const byEnd = calls.toSorted((a, b) => a.end - b.end);
  let ended = 0;
  let seen = 0;
  for (const call of calls.toSorted((a, b) => a.start - b.start)) {
    for (let next = byEnd[ended]; next !== undefined && next.end < call.start; next = byEnd[++ended])
      seen = Math.max(seen, next.length);
    if (call.length - (call.kind === 'append' ? 1 : 0) < seen)
      yield `a stale ${call.kind} saw ${call.length} of ${seen}`;
  }
}
