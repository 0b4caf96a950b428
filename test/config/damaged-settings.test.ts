/**
 * Damages every setting in every source, and expects a refusal that shows no secret. The rows come from the option
 * table, so a new option is tested unless it is listed as an exemption here.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { inspect } from 'node:util';
import { configText } from '../../cmd/funknode/commands/config.ts';
import { resolveSettings } from '../../cmd/funknode/settings.ts';
import { environmentName, OPTION_KEYS, optionMeta, optionName } from '../../src/config/option-table.ts';
import { ConfigError, FunkNode, type NodeConfig, type NodeOptions, resolveNodeConfig } from '../../src/index.ts';
import { loadTestSettings, type TestSources } from './given-settings.ts';
import type { OptionKey } from '../../src/config/option-types.ts';

const SECRET = 'q0S+0mUuHCvPz3o/7yXh1kq8a2Vd5RgNfJw9TbLcE4I=';
const GOSSIP_KEY = 'Jx3vT9pQk2LmW8zRb5YcAg==';
const TOKEN = 'fnk1-wvf6k3j7h2m5n4p6q2r7s3t5u4v6w2x7';
const PRIVATE_KEY = '-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49\n-----END PRIVATE KEY-----';
const HEX_SECRET = '9f2c41d07be35a68c1d4e7f0a3b69c52';
const SECRETS = [SECRET, GOSSIP_KEY, TOKEN, PRIVATE_KEY, HEX_SECRET, 'maple-orbit-candle-rustic-window-seven'];
const EMPTY = ['', ' ', '\n'];
const PLACEHOLDERS = ['$'.concat('{SHOP_VALUE}'), '$SHOP_VALUE', '$(SHOP_VALUE)', '%SHOP_VALUE%', '{{ .Values.x }}'];
const MISSING = ['<no value>', 'undefined'];

/** Commands and tags can contain anything. */
const TAKE_PLACEHOLDERS: readonly OptionKey[] = ['eventHandler', 'appCheck', 'tag'];
/** These names only sound like security settings. */
const NOT_SECURITY: readonly OptionKey[] = ['raiseTokens', 'tokenFloor'];
/** A secret can be a valid value of these security settings. */
const TAKE_ANY_TEXT: readonly OptionKey[] = ['secret', 'token', 'encrypt', 'serfRpcAuth', 'label'];

const SECURITY_KEYS = OPTION_KEYS.filter((key) => {
  const { group, isSecret = false } = optionMeta(key);
  const soundsSecure = /\b(?:secrets?|tokens?|keys?|password|auth|cert|ca|tls)\b/.test(optionName(key));
  return (group === 'Security' || isSecret || soundsSecure) && !NOT_SECURITY.includes(key);
});

interface Outcome {
  /** The reasons why an unsecured node would not start. */
  readonly problems: readonly string[];
  readonly output: string;
}

function dump(value: unknown): string {
  return `${inspect(value, { depth: 8, customInspect: false, showHidden: true })}${JSON.stringify(value)}`;
}

function outcomeOf(resolve: () => NodeConfig, problems: readonly string[] = [], output = ''): Outcome {
  try {
    const { problemsIfUnsecured = [] } = resolve();
    return { problems: [...problems, ...problemsIfUnsecured], output: [output, problems, problemsIfUnsecured].join() };
  } catch (error) {
    assert.ok(error instanceof ConfigError, String(error));
    return { problems: [...problems, ...error.problems], output: [output, problems, error.problems, error].join() };
  }
}

function program(sources: TestSources): Outcome {
  const settings = loadTestSettings(sources);
  return outcomeOf(() => resolveSettings(settings), settings.unknown, settings.warnings.join());
}

function library(options: object, environment: Readonly<Record<string, string>> = {}): Outcome {
  return outcomeOf(() => resolveNodeConfig({ interface: '127.0.0.1', ...options } as NodeOptions, { environment }));
}

const camelCase = (name: string): string => name.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());

/** Each source passes a value under a name in kebab-case. */
const SOURCES: Readonly<Record<string, (name: string, value: string) => Outcome>> = {
  flag: (name, value) =>
    program({ argv: [`--${name}=${value}`], interface: name === 'interface' ? null : '127.0.0.1' }),
  variable: (name, value) => program({ environment: { [environmentName(name)]: value } }),
  file: (name, value) =>
    program({ yaml: `${name}: ${JSON.stringify(value)}\n`, interface: name === 'interface' ? null : '127.0.0.1' }),
  library: (name, value) => library({ [camelCase(name)]: value }),
};

function assertHidden(output: string, what: string): void {
  for (const secret of SECRETS) {
    const part = secret === PRIVATE_KEY ? 'MIGHAgEAMBMG' : secret.slice(5, 17);
    assert.ok(!output.includes(part), `${what} shows a secret: ${output}`);
  }
}

function assertRefused({ problems, output }: Outcome, what: string, cause = /./): void {
  assert.match(problems.join('\n'), cause, `${what} is not refused for the right reason`);
  assertHidden(output, what);
}

describe('a damaged setting', () => {
  for (const [source, pass] of Object.entries(SOURCES)) {
    it(`is refused if it is empty or a placeholder: ${source}`, () => {
      for (const key of OPTION_KEYS) {
        const isSecurity = SECURITY_KEYS.includes(key);
        // The files of etcd and Easegress list some unused options without a value.
        const mayBeEmpty = source === 'file' && optionMeta(key).mayBeEmpty === true;
        const placeholders = TAKE_PLACEHOLDERS.includes(key) ? [] : [...PLACEHOLDERS, ...MISSING];
        for (const value of mayBeEmpty ? [] : EMPTY.slice(0, isSecurity ? undefined : 1))
          assertRefused(pass(optionName(key), value), `${key}=${JSON.stringify(value)}`, /the value is empty/);
        for (const value of placeholders.slice(0, isSecurity ? undefined : 1))
          assertRefused(pass(optionName(key), value), `${key}=${value}`, /placeholder/);
      }
    });

    it(`is refused if its name is misspelled: ${source}`, () => {
      for (const name of SECURITY_KEYS.map(optionName))
        for (const typo of [`${name.slice(0, -2)}${name.at(-1)}${name.at(-2)}x`, `cluster-${name}`])
          assertRefused(pass(typo, SECRET), typo);
    });

    it(`shows no secret that was given to the wrong setting: ${source}`, () => {
      for (const key of OPTION_KEYS) {
        const isSecurity = SECURITY_KEYS.includes(key);
        for (const secret of isSecurity ? SECRETS : [SECRET]) {
          const outcome = pass(optionName(key), secret);
          if (isSecurity && !TAKE_ANY_TEXT.includes(key)) assertRefused(outcome, key);
          else assertHidden(outcome.output, key);
        }
      }
    });
  }

  it('is refused if it is undefined or null', () => {
    for (const key of SECURITY_KEYS) {
      for (const value of [undefined, null]) assertRefused(library({ [key]: value }), key, /variable that is not set/);
      for (const value of ['', 'null'])
        assertRefused(program({ yaml: `${optionName(key)}: ${value}\n` }), key, /has no value/);
    }
    assert.deepEqual(library({ minVoters: undefined, nodeId: undefined }).problems, []);
  });

  it('is refused if the shell has dropped its value, or a switch has one', () => {
    for (const key of OPTION_KEYS) {
      const flag = `--${optionName(key)}`;
      const isSwitch = optionMeta(key).valueName === undefined;
      const argv = [flag, isSwitch ? SECRET : '--secure'];
      assertRefused(program({ argv }), argv[0] ?? '', isSwitch ? /./ : /the value is empty/);
    }
    assertRefused(program({ argv: ['--secure', 'hunter2'] }), 'a password', /^--secure is a switch[^:]*$/);
    for (const argv of [[SECRET], ['run', SECRET], [`-${SECRET}`], ['--secert', `-${HEX_SECRET}`]])
      assertRefused(program({ argv }), 'an argument');
  });

  it('stops an embedded node that is not secured, if it is a variable', () => {
    const names = ['SECERT', 'CLUSTER_SECRET', 'SECRETFILE', 'TOKEN', 'TOKN', 'ENCRYPT', 'CA_FILE', 'SERF_RPC_AUTH'];
    const variables = [...names.map((name) => `FUNKNODE_${name}`), 'FUNKNOD_SECRET', 'funknode_secret'];
    for (const variable of variables)
      for (const value of [SECRET, '']) assertRefused(library({}, { [variable]: value }), variable, /is set, but/);
    for (const variable of ['FUNKNOD_SECRET', 'FUNK_NODE_DATA_DIR', 'funknode_secret'])
      assertRefused(program({ environment: { [variable]: SECRET } }), variable, /unknown setting/);
    assert.deepEqual(library({ encrypt: GOSSIP_KEY }, { FUNKNODE_GOSSIP_KEY: GOSSIP_KEY }).problems, []);
  });

  it("is refused in etcd's configuration if that would disable TLS", () => {
    const etcd = ['--listen-client-urls', 'http://127.0.0.1:2379'];
    const argv = [...etcd, '--cert-file=', '--key-file=', '--trusted-ca-file='];
    assertRefused(program({ argv }), 'TLS files', /the value is empty/);
    assertRefused(program({ argv: etcd, environment: { FUNKNODE_DATA_DIR: '' } }), 'data', /the value is empty/);
  });

  it('is refused if it is a settings file without settings', () => {
    for (const yaml of ['', '\n', '# secret: x\n', '{}', '---\n', `FUNKNODE_SECRET=${SECRET}\n`, `${SECRET}: x\n`])
      assertRefused(program({ yaml }), JSON.stringify(yaml));
  });

  it('is not confused with the variables of a Kubernetes Service', () => {
    const environment = {
      FUNKNODE_SERVICE_HOST: '10.96.0.5',
      FUNKNODE_SERVICE_PORT_HTTP: '7950',
      FUNKNODE_PORT: 'tcp://10.96.0.5:7950',
      FUNKNODE_PORT_7950_TCP_ADDR: '10.96.0.5',
      FUNKNODE_TLS_SERVICE_PORT: '443',
      FUNKNODE_SECRET_PORT: 'tcp://10.96.0.6:443',
    };
    assert.deepEqual([program({ environment }).problems, library({}, environment).problems], [[], []]);
  });
});

describe('a valid secret', () => {
  const rpc = { serfRpcAddr: ':7373', serfRpcAuth: HEX_SECRET };
  const all: readonly NodeOptions[] = [
    { secret: SECRET, encrypt: GOSSIP_KEY, ...rpc },
    { token: TOKEN, join: '127.0.0.1' },
  ];

  it('is in no printed node or configuration', () => {
    for (const options of all) {
      const resolved = resolveNodeConfig({ interface: '127.0.0.1', ...options });
      const node = new FunkNode({ ...resolved });
      const printed = dump([resolved, node, node.config]);
      assertHidden(printed, 'the configuration');
      assert.doesNotMatch(printed, /Uint8Array\(16\)/);
      const variables = Object.entries(options).map(([key, value]) => [
        environmentName(optionName(key as never)),
        value,
      ]);
      const settings = loadTestSettings({ environment: Object.fromEntries(variables) });
      assertHidden(configText(settings, true) + configText(settings, false), 'funknode config');
    }
  });

  it('is never replaced by its mask', () => {
    const copy = structuredClone(resolveNodeConfig({ interface: '127.0.0.1', secret: SECRET }));
    assert.throws(() => new FunkNode(copy), /secret: this copy of a resolved configuration has lost its secrets/);
  });
});
