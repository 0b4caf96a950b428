/**
 * Visits all members of a set within the time budget. It needs no memory for each member, because allocations during a
 * garbage collection make the thread do part of that collection's work.
 */
import { WorkLane, type Task } from './time-budget.ts';

export class PacedScan<Member> implements Task {
  readonly #lane: WorkLane = new WorkLane();
  readonly #members: ReadonlySet<Member>;
  readonly #perStep: number;
  readonly #visit: (member: Member) => void;
  /** The position of the scan in progress. */
  #position: Iterator<Member, undefined> | undefined;
  #isRepeatDue = false;

  /** `visit` must not throw. The set may change at any time. */
  constructor(members: ReadonlySet<Member>, perStep: number, visit: (member: Member) => void) {
    this.#members = members;
    this.#perStep = perStep;
    this.#visit = visit;
  }

  /** Takes the first step of a scan at once. If a scan is in progress, another one follows it instead. */
  start(): void {
    this.#isRepeatDue = true;
    if (this.#position === undefined) this.step();
  }

  step(): void {
    if (this.#position === undefined) {
      this.#isRepeatDue = false;
      this.#position = this.#members.values();
    }
    const position = this.#position;
    for (let count = 0; count < this.#perStep; count++) {
      const next = position.next();
      if (next.done === true) {
        this.#position = undefined;
        break;
      }
      this.#visit(next.value);
    }
    if (this.#position !== undefined || this.#isRepeatDue) this.#lane.add(this);
  }
}
