/** The headers of a request. */
import type { HeaderField } from './http2/hpack-decoder.ts';

export class Metadata {
  readonly #fields: readonly HeaderField[];

  constructor(fields: readonly HeaderField[]) {
    this.#fields = fields;
  }

  /** Returns the first value of a header. `name` must be lowercase. */
  get(name: string): string | undefined {
    for (const field of this.#fields) if (field.name === name) return field.value;
    return undefined;
  }

  /** Returns all values of a header, in order. */
  all(name: string): string[] {
    return this.#fields.filter((field) => field.name === name).map(({ value }) => value);
  }
}
