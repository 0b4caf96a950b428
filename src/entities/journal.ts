/**
 * Remembers the outcomes of a method's nested calls that left no receipt, because they only read or they failed. They
 * are saved with the calling entity before the method sees them, so it takes the same path if it runs again.
 */
import { digest } from './digest.ts';
import { EntityError } from './errors.ts';
import type { CallId, Reply } from './messages.ts';
import type { MethodRun } from './method-run.ts';
import { findJournal, JOURNALS_LENGTH_MAX, withJournal } from './receipts.ts';
import { decodeError, encodeError } from './sent-errors.ts';

/** Beyond this length, only the digests of results are kept. */
const RESULTS_LENGTH_MAX = JOURNALS_LENGTH_MAX / 2;

type Kind = 'result' | 'error' | 'digest';

export class Journal {
  readonly #run: MethodRun;
  readonly #call: CallId & { readonly deadline: number };
  readonly #earlier: Map<string, readonly [Kind, string]> = new Map();
  /** Whether an earlier run has kept a journal that was too large to save. */
  readonly #isLost: boolean;
  /** The round, followed by a line for each outcome. */
  #text: string;

  constructor(run: MethodRun, { caller, slot, seq, floor, root }: CallId) {
    const { job, gate } = run;
    this.#run = run;
    this.#call = { caller, slot, seq, floor, root, deadline: job.lastDeadline };
    const saved = findJournal(gate.receipts, this.#call);
    const [round = '-1', ...lines] = saved?.split('\n') ?? [];
    const isCurrent = Number(round) >= job.round;
    this.#isLost = isCurrent && lines.length === 0;
    this.#text = isCurrent ? (saved as string) : String(job.round);
    if (!isCurrent) return;
    job.round = Number(round);
    for (const line of lines) {
      const [id, kind, text] = line.split('\t') as [string, Kind, string];
      this.#earlier.set(id, [kind, text]);
    }
  }

  /** Resolves with the first outcome of the nested call `id`. It uses `send` unless that outcome is known. */
  async outcomeOf(id: string, send: () => Promise<Reply>): Promise<string> {
    const [kind, text = ''] = this.#earlier.get(id) ?? [];
    if (kind === 'result') return text;
    if (kind === 'error') throw decodeError(text);
    if (this.#isLost) throw gone();
    const { payload, isSaved } = await send().catch(async (error: unknown) => {
      // A call that was aborted because this node lost the entity must not fail on the next owner as well.
      if (error !== this.#run.tenure.ownership.signal.reason) await this.#save(id, 'error', encodeError(error));
      throw error;
    });
    if (kind === 'digest' && digest(payload) !== text) throw gone();
    if (kind === 'digest' || isSaved === true) return payload;
    const fits = this.#text.length + payload.length <= RESULTS_LENGTH_MAX || payload.length <= id.length;
    await (fits ? this.#save(id, 'result', payload) : this.#save(id, 'digest', digest(payload)));
    return payload;
  }

  #save(id: string, kind: Kind, text: string): Promise<void> | undefined {
    const { job, gate, runtime, hasEnded } = this.#run;
    if (hasEnded) return undefined;
    runtime.caller.checkOpen();
    if (gate.failure === undefined && this.#text.length <= JOURNALS_LENGTH_MAX) {
      this.#text += `\n${id}\t${kind}\t${text}`;
      gate.receipts = withJournal(gate.receipts, this.#call, this.#text, runtime.wall());
      job.hasJournal = true;
      gate.save();
    }
    return gate.saved();
  }
}

function gone(): EntityError {
  return new EntityError('FUNK_REPLY_GONE', 'the first result of a nested call was too large to survive a failover');
}
