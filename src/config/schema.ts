/** What turns a value that was given for an option, of any type, into one of the option's type. */

/** A value is not accepted. `hint` is added to the error message, unless it is empty. */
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

  /** Lists and maps are copied for each reader. */
  default(usual: Value): Schema<Value> {
    return new Schema((given) => {
      if (given !== undefined) return this.read(given);
      return typeof usual === 'object' ? structuredClone(usual) : usual;
    });
  }

  /** Refuses what is not `isFit` as well. */
  refine(isFit: (value: Value) => boolean, hint = ''): Schema<Value> {
    return new Schema((given) => {
      const value = this.read(given);
      return value instanceof Refusal || isFit(value) ? value : new Refusal(hint);
    });
  }
}
