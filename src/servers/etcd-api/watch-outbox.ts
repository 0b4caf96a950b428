/** Keeps the messages of a watch stream in order while some of them take several turns to encode. */

interface Slot {
  send: (() => void) | undefined;
}

export class WatchOutbox {
  #slots: Slot[] = [];

  /** Whether a message can be sent directly, because no earlier one is waiting. */
  get isEmpty(): boolean {
    return this.#slots.length === 0;
  }

  /** Calls `send` after the messages that are waiting now. The outbox must not be empty. */
  add(send: () => void): void {
    this.#slots.push({ send });
  }

  /** Reserves the next place. The returned function fills it, and sends everything that no longer has to wait. */
  reserve(): (send: () => void) => void {
    const slot: Slot = { send: undefined };
    this.#slots.push(slot);
    return (send) => {
      slot.send = send;
      const firstWaiting = this.#slots.findIndex((one) => one.send === undefined);
      for (const ready of this.#slots.splice(0, firstWaiting < 0 ? this.#slots.length : firstWaiting)) ready.send?.();
    };
  }
}
