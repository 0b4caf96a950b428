/** A schema converts the value given for an option, which may have any type, to the option's type. */

/** Indicates that a value is invalid. A non-empty `hint` is appended to the error message. */
export class Refusal {
  readonly hint: string;

  constructor(hint = '') {
    this.hint = hint;
  }
}

/** An option's types as TypeScript source, from which the build generates `option-types.ts`. */
export interface SchemaTypes {
  /** What a program may pass. */
  readonly input: string;
  /** What `read` returns. */
  readonly value: string;
}

export class Schema<Value> {
  readonly types: SchemaTypes;
  readonly read: (given: unknown) => Value | Refusal;

  /** A single type stands for both the input and the value. */
  constructor(types: string | SchemaTypes, read: (given: unknown) => Value | Refusal) {
    this.types = typeof types === 'string' ? { input: types, value: types } : types;
    this.read = read;
  }

  optional(): Schema<Value | undefined> {
    const types = { ...this.types, value: `${this.types.value} | undefined` };
    return new Schema<Value | undefined>(types, (given) => (given === undefined ? undefined : this.read(given)));
  }

  /** Adds a default value. Lists and maps are copied each time they are returned. */
  default(defaultValue: Value): Schema<Value> {
    return new Schema(this.types, (given) => {
      if (given !== undefined) return this.read(given);
      return typeof defaultValue === 'object' ? structuredClone(defaultValue) : defaultValue;
    });
  }

  /** Returns a schema that also rejects values for which `isValid` returns false. */
  refine(isValid: (value: Value) => boolean, hint = ''): Schema<Value> {
    return new Schema(this.types, (given) => {
      const value = this.read(given);
      return value instanceof Refusal || isValid(value) ? value : new Refusal(hint);
    });
  }

  /** Lets a program pass another type, which `read` must already accept. */
  orInput(type: string): Schema<Value> {
    return new Schema({ ...this.types, input: `${this.types.input} | ${type}` }, this.read);
  }
}
