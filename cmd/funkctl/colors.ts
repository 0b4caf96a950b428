/** Enables colored output on a terminal. `NO_COLOR` and `TERM=dumb` disable it, and `FORCE_COLOR` forces it. */
import { type InspectColor, styleText } from 'node:util';

function isColored(env: NodeJS.ProcessEnv, isTerminal: boolean): boolean {
  if ((env['NO_COLOR'] ?? '') !== '') return false;
  if ((env['FORCE_COLOR'] ?? '') !== '') return env['FORCE_COLOR'] !== '0';
  return isTerminal && env['TERM'] !== 'dumb';
}

const IS_COLORED: boolean = isColored(process.env, process.stdout.isTTY === true);

export function styled(style: InspectColor | readonly InspectColor[], text: string): string {
  return IS_COLORED ? styleText(style, text, { validateStream: false }) : text;
}
