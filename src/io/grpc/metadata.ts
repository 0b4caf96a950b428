/** The headers of a request. */
import type { HeaderField } from './http2/hpack-decoder.ts';

export class Metadata {
  readonly #fields: readonly HeaderField[];

  constructor(fields: readonly HeaderField[]) {
    this.#fields = fields;
  }

  /** The first value of a name in lower case. */
  get(name: string): string | undefined {
    for (const field of this.#fields) if (field.name === name) return field.value;
    return undefined;
  }

  /** All values, in order. */
  all(name: string): string[] {
    return this.#fields.filter((field) => field.name === name).map(({ value }) => value);
  }

  /** All values of a name that ends in `-bin`: base64 with or without padding, several of them in one field with commas between. */
  allBytes(name: string): Uint8Array[] {
    const texts = this.all(name).flatMap((value) => value.split(','));
    return texts.map((text) => Uint8Array.from(Buffer.from(text.trim(), 'base64')));
  }
}
