/**
 * A register that shard owners write to, which models an application's store. It accepts a write whose fencing token is
 * at least the highest that it has seen, and counts the writes that it rejects. It also uses the times of the `owns`
 * calls that owners report to detect whether two nodes ever owned a shard at the same time.
 */

/**
 * The number of shards, out of 10,000, that are written to. It is large enough for every owner to have some of them.
 */
export const WRITTEN_SHARDS = 50;

/**
 * The interval in which a node owned a shard, as observed by that node. Times are in milliseconds of CLOCK_MONOTONIC,
 * which all processes on a machine share.
 */
export interface OwnedSpan {
  readonly node: string;
  readonly shard: number;
  readonly epoch: number;
  /** The time just after `owns` first confirmed ownership. */
  readonly firstAt: number;
  /** The time just before `owns` last confirmed ownership. */
  readonly lastAt: number;
}

export interface RegisterFigures {
  readonly accepted: number;
  /**
   * The number of writes that were rejected because a newer token was known. Without the check, they would have
   * overwritten a later owner's data.
   */
  readonly stale: number;
  readonly ownerships: number;
}

export class WriterRegister {
  readonly #newest: Map<number, number> = new Map();
  readonly #spans: Map<string, OwnedSpan> = new Map();
  readonly #wrong: string[] = [];
  #accepted = 0;
  #stale = 0;

  /** Records one write. */
  write(span: OwnedSpan): void {
    const { shard, epoch, node } = span;
    const newest = this.#newest.get(shard) ?? 0;
    if (epoch < newest) this.#stale += 1;
    else {
      this.#accepted += 1;
      this.#newest.set(shard, epoch);
    }
    const key = `${shard} ${epoch}`;
    const known = this.#spans.get(key);
    if (known !== undefined && known.node !== node)
      this.#wrong.push(`shard ${shard} is of ${known.node} and of ${node} in one epoch, ${epoch}`);
    const firstAt = Math.min(known?.firstAt ?? span.firstAt, span.firstAt);
    this.#spans.set(key, { ...span, firstAt, lastAt: Math.max(known?.lastAt ?? span.lastAt, span.lastAt) });
  }

  figures(): RegisterFigures {
    return { accepted: this.#accepted, stale: this.#stale, ownerships: this.#spans.size };
  }

  /** Returns every piece of evidence that two nodes owned a shard at the same time. */
  conflicts(): string[] {
    const found = [...this.#wrong];
    for (const spans of grouped(this.#spans.values()).values()) {
      const byEpoch = [...spans].sort((a, b) => a.epoch - b.epoch);
      for (const [i, older] of byEpoch.entries())
        for (const newer of byEpoch.slice(i + 1))
          if (newer.firstAt < older.lastAt)
            found.push(
              `shard ${older.shard}: ${newer.node} owns in epoch ${newer.epoch} from ${newer.firstAt.toFixed(3)}, ` +
                `${older.node} in ${older.epoch} still at ${older.lastAt.toFixed(3)}`,
            );
    }
    return found;
  }
}

function grouped(spans: Iterable<OwnedSpan>): Map<number, OwnedSpan[]> {
  const groups = new Map<number, OwnedSpan[]>();
  for (const span of spans) groups.set(span.shard, [...(groups.get(span.shard) ?? []), span]);
  return groups;
}
