/**
 * Options that are available only in the `funknode` program, not in the library. They cover auxiliary files and
 * one-time actions at startup.
 */
import { duration, pathOrNone, paths } from '../option-values.ts';
import { countOption, type Option, option, type OptionMeta, type OptionTable, switchOption } from '../option.ts';
import { Refusal, Schema } from '../schema.ts';
import type { ProgramValues } from '../option-types.ts';

/** The name of the object dump file in the home directory. */
export const DUMP_FILE = 'running_objects.json';
/** The key prefix for objects, which is the same as in Easegress. */
export const OBJECT_PREFIX = '/config/objects/';

export const PROGRAM_OPTIONS: OptionTable<ProgramValues> = {
  forceNewCluster: switchOption(false, {
    group: 'Discovery',
    text: "create a new cluster from this node's data, with this node as the only voter. Use this option after a majority of the voters has been permanently lost. It takes effect only once per data directory, and only if no other voter responds within 10s; `funknode recover force-new-cluster` is the manual equivalent",
    isAdvanced: true,
  }),
  tokenFloor: option(new Schema('string', (given) => (isTimestamp(given) ? given : new Refusal())).optional(), {
    group: 'Discovery',
    text: 'timestamp that --force-new-cluster uses to derive the first fencing tokens; set it if the system clock cannot be trusted',
    expected: 'a timestamp with a time zone, such as 2027-01-31T12:00:00Z',
    valueName: 'time',
    fallback: 'the current time',
    isAdvanced: true,
    mayBeEmpty: true,
  }),
  signalUpgrade: switchOption(false, {
    group: 'Monitoring',
    text: 'send a signal to the node that is using this data directory, and exit. That node stops as soon as the cluster permits a restart, so that its supervisor can start the new version',
    isAdvanced: true,
  }),
  homeDir: fileOption('Data', {
    text: 'base directory for relative paths in --data-dir, --wal-dir, --log-dir and --snapshot',
    expected: 'a directory',
    fallback: 'the working directory',
  }),
  logDir: fileOption('Monitoring', {
    text: 'also write the log to funknode.log in this directory; when the file reaches 64 MiB, it is renamed to funknode.log.1, replacing any existing file with that name',
    expected: 'a directory',
    fallback: 'stderr only',
  }),
  cpuProfileFile: fileOption('Monitoring', {
    text: "write a CPU profile in Chrome's .cpuprofile format to this file when the node stops",
    expected: 'a file',
    fallback: 'none',
  }),
  memoryProfileFile: fileOption('Monitoring', {
    text: "write a heap profile in Chrome's .heapprofile format to this file when the node stops",
    expected: 'a file',
    fallback: 'none',
  }),
  initialObjectConfigFiles: option(paths(), {
    group: 'Data',
    text: `YAML or JSON files with objects to load at startup. Each object must have a \`name\` and is stored as JSON under the key ${OBJECT_PREFIX}NAME, unless that key already exists`,
    expected: 'a file, or a comma-separated list',
    valueName: 'file',
    fallback: 'none',
    isRepeatable: true,
    isAdvanced: true,
    mayBeEmpty: true,
  }),
  objectsDumpInterval: option(duration(1_000, 86_400_000).optional(), {
    group: 'Data',
    text: `how often to write the objects under ${OBJECT_PREFIX} to ${DUMP_FILE} in --home-dir, in a format that --initial-object-config-files can read`,
    expected: 'a duration from 1s to 24h',
    valueName: 'duration',
    fallback: 'never',
    isAdvanced: true,
    mayBeEmpty: true,
  }),
  maxCallSendMsgSize: ignoredOption(
    countOption([0, Number.MAX_SAFE_INTEGER], 0, { group: 'Data', text: '' }),
    'nodes split large messages automatically',
  ),
  statusUpdateMaxBatchSize: ignoredOption(
    countOption([0, Number.MAX_SAFE_INTEGER], 0, { group: 'Data', text: '' }),
    'member status is spread by gossip, not written to the store',
  ),
  disableAccess: ignoredOption(
    switchOption(false, { group: 'Monitoring', text: '', aliases: [{ name: 'disable-access-log' }] }),
    'there is no access log',
  ),
};

/**
 * Returns true for an RFC 3339 timestamp. The time zone is required, because the value would otherwise mean different
 * times on different machines.
 */
function isTimestamp(given: unknown): given is string {
  const form = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)$/;
  return typeof given === 'string' && form.test(given) && !Number.isNaN(Date.parse(given));
}

function fileOption(
  group: OptionMeta['group'],
  described: Pick<OptionMeta, 'text' | 'expected' | 'fallback'>,
): Option<string | undefined> {
  const valueName = described.expected === 'a directory' ? 'directory' : 'file';
  return option(pathOrNone(), { group, valueName, isAdvanced: true, mayBeEmpty: true, ...described });
}

function ignoredOption<Value>({ schema, meta }: Option<Value>, idle: string): Option<Value> {
  return option(schema, {
    ...meta,
    text: `accepted for compatibility and ignored, because ${idle}`,
    idle,
    isAdvanced: true,
  });
}
