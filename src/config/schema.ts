/** A schema converts the value given for an option, which may have any type, to the option's type. */

/** Indicates that a value is invalid. A non-empty `hint` is appended to the error message. */
export class Refusal {
  readonly hint: string;

  constructor(hint = '') {
    this.hint = hint;
  }
}

export class Schema<Value> {
  readonly read: (given: unknown) => Value | Refusal;

  constructor(read: (given: unknown) => Value | Refusal) {
    this.read = read;
  }

  optional(): Schema<Value | undefined> {
    return new Schema<Value | undefined>((given) => (given === undefined ? undefined : this.read(given)));
  }

  /** Adds a default value. Lists and maps are copied each time they are returned. */
  default(defaultValue: Value): Schema<Value> {
    return new Schema((given) => {
      if (given !== undefined) return this.read(given);
      return typeof defaultValue === 'object' ? structuredClone(defaultValue) : defaultValue;
    });
  }

  /** Returns a schema that also rejects values for which `isValid` returns false. */
  refine(isValid: (value: Value) => boolean, hint = ''): Schema<Value> {
    return new Schema((given) => {
      const value = this.read(given);
      return value instanceof Refusal || isValid(value) ? value : new Refusal(hint);
    });
  }
}
