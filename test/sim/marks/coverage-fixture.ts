/** Code whose coverage `marks.test.ts` measures. */

export class Turnstile {
  #coins = 0;

  step(input: 'coin' | 'push'): number {
    switch (input) {
      case 'coin':
        return ++this.#coins;
      case 'push':
        return --this.#coins;
    }
  }

  get isLocked(): boolean {
    return this.#coins === 0;
  }
}
