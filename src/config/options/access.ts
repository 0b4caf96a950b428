/** The options for access control and auditing. */
import { hostNames, matching } from '../option-values.ts';
import { option, type OptionTable } from '../option.ts';

export interface AccessOptions {
  /**
   * The path of the audit log file. When authentication is enforced, one line of JSON is written for each denied
   * request and for each request that changes the cluster, its nodes or its users. Default: the node's log.
   */
  readonly auditFile?: string | undefined;
  /**
   * Public host names, such as a proxy's name, that browsers may use to open the console without TLS. Default: none.
   */
  readonly consoleName?: string | readonly string[] | undefined;
}

export interface AccessValues {
  readonly auditFile: string | undefined;
  /** The console's host names, in lowercase. */
  readonly consoleName: readonly string[];
}

export const ACCESS_OPTIONS: OptionTable<AccessValues> = {
  auditFile: option(matching(/^.+$/).optional(), {
    group: 'Monitoring',
    text: 'when authentication is enforced, write an audit log to this file: one JSON line, with the caller, for each denied request and each request that changes the cluster, its nodes or its users',
    expected: 'a file',
    valueName: 'file',
    fallback: "the node's log",
  }),
  consoleName: option(hostNames().default([]), {
    group: 'Monitoring',
    text: "public host name (for example, a proxy's) that browsers may use to open the console without TLS; not needed for IP addresses or private network names",
    expected: 'a host name such as ops.example.com, without scheme or port, or a comma-separated list',
    valueName: 'name',
    fallback: 'none',
    isRepeatable: true,
    isAdvanced: true,
  }),
};
