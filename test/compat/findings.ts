/** The result of a check, with one line for each thing that a released version supported and this build does not. */
export class Findings {
  readonly lines: string[] = [];
  checked = 0;
  readonly #check: string;

  constructor(check: string) {
    this.#check = check;
  }

  fail(what: string, expected: unknown, got: unknown): void {
    this.lines.push(`${this.#check}: ${what}: expected ${shown(expected)}, got ${shown(got)}`);
  }

  same(what: string, got: unknown, expected: unknown): void {
    this.checked += 1;
    if (JSON.stringify(got) !== JSON.stringify(expected)) this.fail(what, expected, got);
  }

  holds(what: string, isTrue: boolean, got: unknown): void {
    this.checked += 1;
    if (!isTrue) this.fail(what, 'that it holds', got);
  }

  /** Runs one part of a check. An exception is recorded as a finding and does not prevent later parts from running. */
  async part(what: string, work: () => void | Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      this.fail(what, 'that it works', error instanceof Error ? error.message : error);
    }
  }
}

function shown(value: unknown): string {
  const text = typeof value === 'string' ? value : (JSON.stringify(value) ?? 'nothing');
  return text.slice(0, 300).replaceAll('\n', ' ');
}
