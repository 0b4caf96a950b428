/**
 * Parses a benchmark's command-line options, which are bounded numbers or choices. An invalid option terminates the
 * benchmark before it starts anything.
 */
import { parseArgs } from 'node:util';

export interface NumberOption {
  readonly fallback: number;
  readonly least: number;
  readonly most: number;
}

export interface ChoiceOption {
  readonly choices: readonly [string, ...string[]];
}

/** An option that takes any text, and is empty by default. */
export interface TextOption {
  /** What the text means. */
  readonly text: string;
}

type Option = NumberOption | ChoiceOption | TextOption;
type OptionSpecs = Readonly<Record<string, Option>>;
type ParsedOptions<W extends OptionSpecs> = { readonly [K in keyof W]: W[K] extends NumberOption ? number : string };

/** The first choice is the default. */
export function parseOptions<W extends OptionSpecs>(wanted: W): ParsedOptions<W> {
  const options = Object.fromEntries(Object.keys(wanted).map((name) => [name, { type: 'string' as const }]));
  try {
    const { values } = parseArgs({ options, allowPositionals: false });
    const given = Object.entries(wanted).map(([name, want]) => [name, parseValue(name, want, values[name])]);
    return Object.fromEntries(given) as ParsedOptions<W>;
  } catch (error) {
    const known = Object.entries(wanted).map(([name, want]) => `--${name} ${describeOption(want)}`);
    process.stderr.write(`${(error as Error).message}\nthis benchmark accepts: ${known.join(', ')}\n`);
    return process.exit(2);
  }
}

function parseValue(name: string, want: Option, text: string | boolean | undefined): number | string {
  if ('text' in want) return String(text ?? '');
  if ('choices' in want) {
    const choice = text ?? want.choices[0];
    if (typeof choice === 'string' && want.choices.includes(choice)) return choice;
    throw new Error(`--${name} is ${want.choices.join(' or ')}`);
  }
  const value = text === undefined ? want.fallback : Number(text);
  if (Number.isInteger(value) && value >= want.least && value <= want.most) return value;
  throw new Error(`--${name} must be a whole number from ${want.least} to ${want.most}`);
}

function describeOption(want: Option): string {
  if ('text' in want) return `<${want.text}>`;
  return 'choices' in want ? want.choices.join('|') : `${want.least}..${want.most} (${want.fallback})`;
}
