/** A setting that was given in etcd's form, and what translating such settings has found. */

export interface Setting {
  readonly value: unknown;
  readonly source: 'flag' | 'environment' | 'file';
  /** Where the setting was given, such as `--voters`, `FUNKNODE_VOTERS` or `node.yaml:4:13: voters`. */
  readonly place: string;
  /** The name or alias that was used, in kebab-case. */
  readonly name?: string;
}

/** What the sources contain besides the options in the table. */
export interface Findings {
  readonly problems: string[];
  readonly warnings: string[];
  /** The options from `etcd-options.ts`, by name. */
  readonly etcdOnly: Map<string, Setting>;
}
