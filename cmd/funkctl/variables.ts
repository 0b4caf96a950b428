/** Checks funkctl's environment, because a misspelled variable could send a password in plaintext or elsewhere. */
import { closestName } from '../../src/base/closest-name.ts';
import { isServiceLink } from '../../src/io/variable-names.ts';
import { EXIT_USAGE, ExitError } from './exit-codes.ts';

const VARIABLES: readonly string[] = [
  'ENDPOINT',
  'CA_FILE',
  'SERVER_NAME',
  'CERT_FILE',
  'KEY_FILE',
  'USER',
  'TOKEN',
].map((name) => `FUNKCTL_${name}`);

export function checkVariables(environment: NodeJS.ProcessEnv): void {
  for (const [variable, value = ''] of Object.entries(environment)) {
    if (!/^FUNKCTL_/i.test(variable) || VARIABLES.includes(variable) || isServiceLink(variable, value)) continue;
    const nearest = closestName(variable, VARIABLES);
    const advice = nearest === undefined ? `the variables are ${VARIABLES.join(', ')}` : `did you mean ${nearest}?`;
    throw new ExitError(EXIT_USAGE, `${variable}: unknown setting; ${advice}`);
  }
}
