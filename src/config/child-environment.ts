/** Removes secrets from the environment of the commands that a node runs. */
import { environmentName, optionName, SECRET_KEYS } from './option-table.ts';
import type { NodeConfig } from './resolved-config.ts';

const SECRET_VARIABLES: readonly string[] = [
  ...SECRET_KEYS.map((key) => environmentName(optionName(key))),
  'FUNKCTL_TOKEN',
  'FUNKCTL_USER',
];
/** A shorter key, such as `bin`, can be a part of an unrelated value. */
const DISTINCTIVE_LENGTH = 16;

/**
 * Returns the environment without funknode's secret variables, and without any other variable that has one of this node's
 * secrets, as after `{ secret: process.env.SHOP_SECRET }`.
 */
export function childEnvironment(
  { secret, token, encrypt, serfRpc }: NodeConfig,
  environment: NodeJS.ProcessEnv = process.env,
): NodeJS.ProcessEnv {
  const secrets = [
    ...(secret ?? []),
    token,
    encrypt && Buffer.from(encrypt).toString('base64'),
    serfRpc?.authKey,
  ].filter((one) => one !== undefined);
  const hasSecret = (value = ''): boolean =>
    secrets.some((one) => (one.length < DISTINCTIVE_LENGTH ? value === one : value.includes(one)));
  // On Windows, a variable's name can have any case.
  return Object.fromEntries(
    Object.entries(environment).filter(
      ([name, value]) => !SECRET_VARIABLES.includes(name.toUpperCase()) && !hasSecret(value),
    ),
  );
}
