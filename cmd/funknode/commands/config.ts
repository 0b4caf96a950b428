/** `funknode config`: prints every setting, its value and where it was set. */
import { requireKnownInterface } from '../../../src/config/address-wait.ts';
import type { EndpointName, NodeConfig } from '../../../src/config/node-config.ts';
import { optionMeta, optionName, readOption } from '../../../src/config/option-table.ts';
import { orderedSettings, resolveSettings, type Settings } from '../settings.ts';
import { printable, printableJson } from '../../../src/model/text/printed-text.ts';
import { printedValue } from '../../../src/config/printed-value.ts';
import type { OptionKey } from '../../../src/config/option-types.ts';

/** Longer values wrap at spaces, so that they do not push the sources of all rows off the screen. */
const VALUE_COLUMNS = 44;

interface Row {
  readonly name: string;
  readonly value: unknown;
  readonly shown: string;
  readonly source: string;
  readonly place: string | undefined;
}

/** @throws {ConfigError} if a node could not start with these settings. */
export function configText(settings: Settings, asJson: boolean): string {
  const config = resolveSettings(settings);
  requireKnownInterface(config);
  const rows = orderedSettings(settings).map(([key, setting]): Row => {
    const read = readOption(key, setting?.value);
    const isHidden = optionMeta(key).isSecret === true && setting !== undefined;
    const value = isHidden ? '(hidden)' : 'value' in read ? printedValue(read.value) : undefined;
    return {
      name: optionName(key),
      value: value ?? null,
      shown: shownValue(key, value, config),
      source: setting?.source ?? 'default',
      place: setting?.place,
    };
  });
  return asJson ? formatJson(rows) : formatTable(rows);
}

function formatJson(rows: readonly Row[]): string {
  const entries = rows.map(({ name, value, source, place }) => [name, { value, source, ...(place && { place }) }]);
  return `${printableJson(JSON.stringify(Object.fromEntries(entries), null, 2))}\n`;
}

function formatTable(rows: readonly Row[]): string {
  const lines = rows.map(({ name, shown, source, place }) => [name, shown, place ?? source].map(printable));
  const all = [['SETTING', 'VALUE', 'SOURCE'], ...lines] as [string, string, string][];
  const nameWidth = Math.max(...all.map(([name]) => name.length));
  const formatRow = ([name, value, source]: [string, string, string]): string[] => {
    const [first = '', ...rest] = wrapValue(value);
    const continued = rest.map((line) => `${''.padEnd(nameWidth)}  ${line}\n`);
    return [`${name.padEnd(nameWidth)}  ${first.padEnd(VALUE_COLUMNS)}  ${source}\n`, ...continued];
  };
  return all.flatMap(formatRow).join('');
}

/** A word that is wider than the column, such as a path, stays whole so that it can be copied. */
function wrapValue(value: string): string[] {
  return value.match(new RegExp(`\\S.{0,${VALUE_COLUMNS - 1}}(?= |$)|\\S+`, 'g')) ?? [];
}

function shownValue(key: OptionKey, value: unknown, config: NodeConfig): string {
  if (key === 'raftProfile' && config.isTimingAdaptive === true) return '- (adaptive)';
  if (key === 'interface' && value !== undefined && config.interface.name === undefined)
    return `${config.wantedInterface} (not on this machine yet)`;
  if (value === undefined) return effective(key, config);
  if (optionMeta(key).valueName === 'duration') return `${String(value)}ms`;
  if (key === 'clockDrift') return `${Number((Number(value) * 100).toPrecision(6))}%`;
  if (Array.isArray(value)) return value.join(',') || '-';
  if (typeof value !== 'object' || value === null) return String(value);
  return (
    Object.entries(value)
      .map(([name, text]) => `${name}=${String(text)}`)
      .join(',') || '-'
  );
}

/** Describes the value that applies when a setting is not set. */
function effective(key: OptionKey, config: NodeConfig): string {
  if (key === 'interface') return `${config.interface.address} (${config.interface.chosenBy})`;
  if (key === 'dataDir') return config.inMemory ? '-' : `${config.dataRoot}/funknode/${config.clusterName}/<n>`;
  const endpoint = /^(serf|raft|management|liveness|http)Endpoint$/.exec(key)?.[1];
  if (endpoint === undefined) return `- (${optionMeta(key).fallback})`;
  const { bind } = config.endpoints[endpoint as EndpointName];
  return `${printedValue(bind) as string} or any free port`;
}
