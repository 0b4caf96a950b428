/**
 * Collects the programs' options, commands, arguments, defaults, environment variables, settings file keys and aliases.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Build } from '../build.ts';
import { run, runHosted } from '../program-runs.ts';
import type { Surface } from './surface.ts';

const KEY = 'MDEyMzQ1Njc4OWFiY2RlZg==';
const TUNABLES = `probe-interval=2s probe-timeout=600ms indirect-checks=4 suspicion-mult=5 suspicion-max-timeout-mult=7
  awareness-max-multiplier=9 gossip-interval=300ms gossip-nodes=5 gossip-to-the-dead-time=40s retransmit-mult=5 push-pull-interval=50s
  tcp-timeout=11s dead-node-reclaim-time=1m reconnect-interval=31s reconnect-timeout=23h tombstone-timeout=22h reap-interval=16s
  recent-intent-timeout=6m broadcast-timeout=6s leave-propagate-delay=2s user-event-size-limit=600 query-size-limit=1100
  query-response-size-limit=1200 query-timeout-mult=17 tags-size-limit=70000 queue-check-interval=29s queue-depth-warning=130
  max-queue-depth=5000 min-queue-depth=100 udp-buffer-size=1300 event-buffer=600 query-buffer=700 serf-protocol=4`;

/**
 * Almost every option, each with a non-default value. They are passed as flags, as environment variables and in a
 * settings file.
 */
const MOST = `cluster-name=shop node-id=n7 interface=127.0.0.1 auto-join=false voters=3 zeroconf=true join=127.0.0.1:21997,localhost:21996 shards=64
  shard-weight=2.5 no-shards=true leader-priority=7 raft-profile=steady lease=4s clock-drift=3% ack-timeout=600ms flap-hold=1m restart-grace=30s
  lease-reads=true hosts-never-suspend=true data-dir=/srv/data liveness-interval=200ms liveness-retries=4 tag=zone=a gossip-verify-incoming=false
  gossip-verify-outgoing=false label=blue skip-inbound-label-check=true cidrs-allowed=127.0.0.0/8 profile=wan disable-coordinates=true
  disable-tcp-pings=true disable-name-resolution=true validate-node-names=true gossip-compression=false serf-endpoint=127.0.0.1:21901
  raft-endpoint=127.0.0.1:21902 management-endpoint=127.0.0.1:21903 liveness-endpoint=127.0.0.1:21904 http-endpoint=127.0.0.1:21905
  serf-endpoint-advertise=127.0.0.1:21911 raft-endpoint-advertise=127.0.0.1:21912 management-endpoint-advertise=127.0.0.1:21913
  liveness-endpoint-advertise=127.0.0.1:21914 http-endpoint-advertise=127.0.0.1:21915 serf-rpc-addr=:21906 serf-rpc-auth=secret serf-rpc-open=true
  serf-discover=agents snapshot=/srv/members.snap rejoin-after-leave=true event-handler=user:deploy=/srv/deploy.sh thread=own coalesce-period=2s
  quiescent-period=2s user-coalesce-period=2s user-quiescent-period=2s metrics=none log-level=debug log-format=json encrypt=${KEY} ${TUNABLES}`;

/** Options that conflict with some of those above. A third of each group is passed in each of the three ways. */
const OTHERS = [
  'interface=127.0.0.1 in-memory=true bootstrap-expect=3 join=127.0.0.1:21997 keyring-file=KEYRING',
  'interface=127.0.0.1 service-name=shop join=127.0.0.1:21997',
  'interface=127.0.0.1 in-memory=true role=non-voter join=127.0.0.1:21997',
  'interface=127.0.0.1 in-memory=true bootstrap=true',
  `interface=127.0.0.1 in-memory=true zeroconf=true etcd-endpoints=https://127.0.0.1:21990 etcd-prefix=/compat etcd-lease=4s
  etcd-ca-file=PEM etcd-cert-file=PEM etcd-key-file=PEM`,
];

/** Option aliases, whose resulting settings are recorded. */
const ALIASES = [
  `--name n8 --zero-conf --serf-join-address 127.0.0.1:21997 --serf-snapshot-path /srv/s --raft-disk-store /srv/d --verbose --metrics blackhole --no-auto-join --gossip-compression=false`,
  '--raft-bootstrap --primary',
  '--secondary',
  '--non-voting',
  '--non-member',
];

type Pair = readonly [name: string, value: string];

export async function readOptionSurface(build: Build, folder: string): Promise<Surface> {
  const surface: Record<string, string> = {};
  const help = await run(build.funknode, ['--help-all']);
  for (const { term, text } of parseHelpItems(help.out)) {
    if (!term.startsWith('-')) continue;
    const [, flags = '', value = ''] = /^(.*?)(?: ([<[].*))?$/u.exec(term) ?? [];
    // A default that is described in prose may be reworded, but a numeric default must not change.
    const given = /\((?:default: )?(\d[^()]*)\)$/u.exec(text)?.[1] ?? '';
    for (const flag of flags.split(', '))
      surface[`option funknode ${flag}`] = [value === '' ? 'switch' : 'value', given].join('; ');
  }
  await listCommands(build, build.funkctl, { program: 'funkctl', argument: 'status' }, surface);
  await listCommands(build, build.funknode, { program: 'funknode', argument: 'wal' }, surface);
  await readSettings(build, folder, surface);
  return surface;
}

/** Parses the options in a help text, joining each description into one line. */
function parseHelpItems(help: string): { readonly term: string; readonly text: string }[] {
  const items: { term: string; text: string }[] = [];
  for (const line of help.split('\n')) {
    const last = items.at(-1);
    if (/^ {2}\S/u.test(line)) {
      const [term = '', ...rest] = line.trim().split(/ {2,}/u);
      items.push({ term, text: rest.join(' ') });
    } else if (/^ {3,}\S/u.test(line) && last !== undefined) last.text += ` ${line.trim()}`;
  }
  return items;
}

/**
 * Lists all commands of a program with their arguments and options, including hidden ones, as registered before the
 * command line is parsed.
 */
async function listCommands(
  { root }: Build,
  file: string,
  { program, argument }: { program: string; argument: string },
  surface: Record<string, string>,
): Promise<void> {
  const hook = new URL('../programs/list-commands.js', import.meta.url);
  const { code, out, err } = await run(file, [argument], {
    env: { NODE_OPTIONS: `--import ${hook}`, COMPAT_BUILD: root },
  });
  if (code !== 0 || !out.startsWith('{'))
    throw new Error(`the commands of ${program} could not be listed: ${err.trim()}`);
  const commands = JSON.parse(out) as Surface;
  for (const [what, text] of Object.entries(commands)) surface[what.replace('PROGRAM', program)] = text;
}

async function readSettings({ funknode }: Build, folder: string, surface: Record<string, string>): Promise<void> {
  const keyring = join(folder, 'keyring.json');
  writeFileSync(keyring, JSON.stringify([KEY]), { mode: 0o600 });
  const pem = join(folder, 'some.pem');
  writeFileSync(pem, '-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n');

  async function readConfig(
    what: string,
    args: readonly string[],
    { env = {}, isWanted }: { env?: Record<string, string>; isWanted: (name: string, source: string) => boolean },
  ): Promise<void> {
    const { code, out, err } = await runHosted(funknode, ['config', '--json', ...args], env);
    if (code !== 0) {
      surface[what] = `exit code ${code}: ${err.trim()}`;
      return;
    }
    const config = JSON.parse(out) as Record<string, { readonly value: unknown; readonly source: string }>;
    for (const [name, { value, source }] of Object.entries(config)) {
      if (isWanted(name, source)) surface[`${what} ${name}`] = JSON.stringify(value).replace(folder, '');
    }
  }

  function pairsOf(group: string): Pair[] {
    return group.split(/\s+/u).map((pair) => {
      const at = pair.indexOf('=');
      return [
        pair.slice(0, at),
        pair
          .slice(at + 1)
          .replace('KEYRING', keyring)
          .replace('PEM', pem),
      ];
    });
  }

  function give(
    what: string,
    { flags = [], variables = [], lines = [] }: { flags?: Pair[]; variables?: Pair[]; lines?: Pair[] },
  ): Promise<void> {
    const file = join(folder, `${what.replace(' ', '-')}.yaml`);
    const isPlain = (value: string): boolean => /^(?:true|false|[\d.]+)$/u.test(value);
    const yaml = lines.map(([name, value]) => `${name}: ${isPlain(value) ? value : JSON.stringify(value)}\n`);
    writeFileSync(file, yaml.join(''));
    const env = variables.map(([name, value]) => [`FUNKNODE_${name.toUpperCase().replaceAll('-', '_')}`, value]);
    const args = flags.map(([name, value]) => `--${name}=${value}`);
    const names = [...flags, ...variables, ...lines].map(([name]) => name);
    return readConfig(what, [...args, ...(lines.length > 0 ? ['--config', file] : [])], {
      env: Object.fromEntries(env) as Record<string, string>,
      isWanted: (name, source) => source !== 'default' && names.includes(name),
    });
  }

  const most = pairsOf(MOST);
  await Promise.all([
    readConfig('default', ['--interface', '127.0.0.1'], { isWanted: (name) => name !== 'interface' }),
    give('flag', { flags: most }),
    give('environment', { variables: most }),
    give('settings file', { lines: most }),
  ]);
  for (const [index, group] of OTHERS.entries()) {
    const pairs = pairsOf(group);
    const third = (way: number): Pair[] => pairs.filter((_, at) => at % 3 === way);
    await give(`mixed ${index + 1}`, { flags: third(0), variables: third(1), lines: third(2) });
  }
  await Promise.all(
    ALIASES.map((alias) =>
      readConfig(`alias ${alias}`, ['--interface', '127.0.0.1', ...alias.split(' ')], {
        isWanted: (name, source) => source !== 'default' && name !== 'interface',
      }),
    ),
  );
}
