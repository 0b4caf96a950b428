/** The published tables, and the commands that they come from. The README's table repeats cells of the others. */
import { label, PUBLISHED_ROWS } from '../features/rows.ts';
import { code, figure, ratio, table, time, timeAndRange } from './markdown.ts';
import type { Measure, Run } from './runs.ts';

const FAST = 'FUNKNODE_RAFT_PROFILE=fast';
const LEADER_FAILOVER = 'failover.js --trials 5 --peers yes';
const FOLLOWER_FAILOVER = 'failover.js --victim follower --trials 5 --idle 0';
const LIGHT_LOAD = 'light-load.js --calls put,read,lock --seconds 15';
const ETCD_API = 'etcd-api.js --seconds 1 --rounds 5 --warm 15 --most 64';
const IDLE = 'idle.js --nodes 3 --gossip-only 1 --peers yes --after 60 --seconds 30';
const OWNERS = 'owners.js --owners 1000 --starts-per-second 50 --after 20 --seconds 15 --kills 1';
const GOSSIP_SIZES: readonly number[] = [3, 10, 30];

const SERVED = 'SIGKILL -> survivors Operational, map without the failed node';
const ETCD_WRITES = 'etcd: SIGKILL of the leader -> next write';

const gossipCommand = (hosts: number | string): string => `gossip.js --hosts ${hosts} --changes 7 --failures 3`;
const withCommand = (command: string, text: string): string => `${code(command)}\n\n${text}`;
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

function failover(measure: Measure): string {
  const row = (what: string, command: string, name: string): string[] => [
    what,
    code(command),
    timeAndRange(measure(command).spread(name)),
  ];
  const start = 'start.js --trials 5';
  // biome-ignore format: one line for each row
  return table(['Measurement', 'Command', 'Median and range'], [
    row('Three nodes start together, until they are Operational', 'form.js --trials 5', 'spawn -> all Operational under one map'),
    row('A fourth joins, from its first packet until it owns shards', 'join.js --trials 5', 'first packet -> Operational, owns its shards'),
    row('The leader is killed, until its shards are served', LEADER_FAILOVER, SERVED),
    row("etcd's leader is killed, until the next write", LEADER_FAILOVER, ETCD_WRITES),
    row('A follower is killed, until its shards are served', FOLLOWER_FAILOVER, SERVED),
    row('The leader, with the `fast` timing', `${FAST} failover.js --trials 3`, SERVED),
    row('A follower, with the `fast` timing', `${FAST} failover.js --victim follower --trials 3 --idle 0`, SERVED),
    row('CPU time of a restart', start, 'restart: CPU time, ms'),
    row('CPU time of `funkctl status`', start, 'funkctl status, later run: CPU time, ms'),
  ]);
}

function pauses(measure: Measure): string {
  const timings = [
    { name: 'Default', variable: '', pausesMs: [700, 2_000, 4_000] },
    { name: code(FAST), variable: `${FAST} `, pausesMs: [180, 700] },
  ];
  const commandOf = (pausesMs: unknown): string =>
    `failover.js --pauses ${pausesMs} --paused leader,follower --trials 1`;
  const rows = timings.flatMap(({ name, variable, pausesMs }) => {
    const run = measure(variable + commandOf(pausesMs));
    const cell = (node: string, ms: number): string =>
      ['elections', 'moved shards', 'failed requests']
        .map((count) => run.median(`${node}, ${ms} ms, ${count}`))
        .join(', ');
    return pausesMs.map((ms) => [name, time(ms), cell('leader', ms), cell('follower', ms)]);
  });
  return withCommand(commandOf('MS'), table(['Timing', 'Pause', 'Of the leader', 'Of a follower'], rows));
}

function lightLoad(measure: Measure): string {
  const run = measure(LIGHT_LOAD);
  const rows = [
    ['Put, through the leader', 'put', 'leader'],
    ['Put, through a follower', 'put', 'follower'],
    ['Linearizable read, through the leader', 'read', 'leader'],
    ["The recipes' `lock()`", 'lock', 'all'],
  ].map(([what = '', call, via]) => [
    what,
    ...['plain', 'tls'].flatMap((security) =>
      [security === 'tls' ? 'secured' : 'funknode', 'etcd'].map((system) =>
        time(run.median(`${call}, ${security}, ${via}, ${system}`)),
      ),
    ),
  ]);
  return withCommand(run.command, table(['Median latency', 'funknode', 'etcd', 'funknode, TLS', 'etcd, TLS'], rows));
}

function throughput(measure: Measure): string {
  const run = measure(ETCD_API);
  const shapes = { '1/1': '1', '64/1': '64 on one connection', '64/many': '64' };
  const rows = Object.entries({ put: 'Put', get: 'Linearizable read' }).flatMap(([call, what]) =>
    Object.entries(shapes).map(([shape, clients]) => {
      const [ours, theirs] = [`${call} ${shape}, funknode`, `${call} ${shape}, etcd`];
      const cell = (name: string): string => `${figure(run.median(name), '/s')}, ${time(run.median(`${name}, p99`))}`;
      return [what, clients, cell(ours), cell(theirs), ratio(run.median(ours), run.median(theirs))];
    }),
  );
  return withCommand(run.command, table(['Call', 'Clients', 'funknode, and p99', 'etcd, and p99', 'Ratio'], rows));
}

function features(measure: Measure): string {
  const run = measure('features.js --rows published --warm-ms 5000 --cell-ms 600 --rounds 5');
  const rows = PUBLISHED_ROWS.map((row) => {
    const [ours, theirs] = [run.median(`${label(row)}, funknode`), run.median(`${label(row)}, peer`)];
    const { name, through, callers, peer } = row;
    return [name, through, callers, figure(ours, '/s'), `${peer.name}: ${figure(theirs, '/s')}`, ratio(ours, theirs)];
  });
  return withCommand(
    run.command,
    table(['Operation', 'Through', 'Callers', 'funknode', 'Compared with', 'Ratio'], rows),
  );
}

/** Of another program's nodes, the busiest counts as the leader. */
function idleCells(run: Run, name: string): [cpu: string, rss: string] {
  return [figure(run.spread(`${name}, CPU`).most, '%'), figure(run.spread(`${name}, RSS`).most, ' MiB')];
}

function idle(measure: Measure): string {
  const run = measure(IDLE);
  const names = {
    leader: 'funknode, the leader',
    voter: 'funknode, another voter',
    etcd: 'etcd, the busiest member',
    'gossip only': 'funknode, with gossip only',
    Serf: 'Serf',
  };
  const rows = Object.entries(names).map(([name, what]) => [what, ...idleCells(run, name)]);
  return withCommand(run.command, table(['Idle node', 'CPU, of one core', 'RSS'], rows));
}

function load(measure: Measure): string {
  const steady = measure('steady-load.js --minutes 2');
  const written = (system: string): string =>
    figure(sum(steady.values(`${system}, bytes`)) / sum(steady.values(`${system}, operations`)) / 1_024, ' KiB');
  const full = measure('memory.js --mib 512 --value 4096');
  const peak = (...phases: readonly string[]): string =>
    figure(Math.max(...phases.flatMap((phase) => full.values(phase))), ' MiB');
  // biome-ignore format: one line for each row
  return table(['Measurement, on the busiest voter', 'Command', 'Result'], [
    ['Written to the device for each job, lock or increment, at 60 per second', code(steady.command), `${written('funknode')} (etcd: ${written('etcd')})`],
    ['Peak RSS while a store of 512 MiB is filled, or loaded at a restart', code(full.command), peak('fill', 'restart')],
    ['The same while it is copied, backed up, read, overwritten or deleted', 'The same run', peak('feed', 'backup', 'read', 'overwrite', 'stale', 'delete')],
  ]);
}

function largeClusters(measure: Measure): string {
  const rows = Object.entries({
    '50 processes': 'many-nodes.js --nodes 50 --seconds 15 --after 10',
    '1,000 lightweight owners': OWNERS,
  }).map(([nodes, command]) => {
    const run = measure(command);
    const cpu = ['leader', 'voter'].map((role) => figure(run.median(`${role}, CPU`), '%')).join(', ');
    const rss = figure(run.spread('RSS').most, ' MiB');
    return [nodes, code(command), time(run.median('start')), cpu, rss, run.median('lost leases')];
  });
  return table(
    ['Nodes', 'Command', 'Start', 'Idle CPU: leader, voter', "A voter's RSS", 'Leases lost while idle'],
    rows,
  );
}

function largeFailover(measure: Measure): string {
  const run = measure(OWNERS);
  const owner = time(run.median("an owner is killed, until its shards' new owners are committed"));
  const leader = time(run.median('the same for the leader'));
  const losses = run.median('leases lost in failovers');
  return `Among the 1,000 owners, a killed owner was replaced in ${owner}, and a killed leader in ${leader}. The other owners lost ${losses} leases meanwhile.`;
}

function longLinks(measure: Measure): string {
  const run = measure('wan.js --rtt 150 --rounds 2');
  const rows = Object.entries({ join: 'A new node has a store of 50 MB', put: 'A put of 1 MB' }).map(([name, what]) => [
    what,
    ...['funknode', 'etcd'].map((system) => time(run.median(`${name}, ${system}`))),
  ]);
  return withCommand(run.command, table(['With a round trip of 150 ms', 'funknode', 'etcd'], rows));
}

function gossipCells(run: Run, name: string, format: (value: number) => string = time): string[] {
  return ['funknode', 'serf'].map((side) => format(run.median(`${name}, ${side}`)));
}

function gossip(measure: Measure): string {
  const runs = GOSSIP_SIZES.map((hosts) => measure(gossipCommand(hosts)));
  const row = (what: string, name: string, format?: (value: number) => string): string[] => [
    what,
    ...runs.flatMap((run) => gossipCells(run, name, format)),
  ];
  const head = ['Until every member knows of', ...GOSSIP_SIZES.flatMap((hosts) => [`${hosts} hosts`, 'Serf'])];
  const rows = [
    row('A tag', 'a tag (ms)'),
    row('A user event', 'a user event (ms)'),
    row('A query, and has acknowledged it', "a query's acknowledgements (ms)"),
    row('A killed process', 'a killed process (ms)'),
    row('A host that is off', 'a host that is off (ms)'),
    row('A graceful stop, from the signal', 'a graceful stop (ms)'),
    row('A restart, from the start of the process', 'a start (ms)'),
    row('*Packets for a tag*', 'a tag (packets)', figure),
    row('*False failures in the run*', 'false failures', String),
  ];
  return withCommand(gossipCommand('N'), table(head, rows));
}

function headlines(measure: Measure): string {
  const tenHosts = measure(gossipCommand(10));
  const compared = (what: string, [ours = '', theirs]: readonly string[], peer: string): string[] => [
    what,
    ours,
    `${peer}: ${theirs}`,
  ];
  const systems = ['funknode', 'etcd'];
  // biome-ignore format: one line for each row
  return table(['Measurement', 'funknode', 'For comparison'], [
    compared('Ten hosts know of a new tag', gossipCells(tenHosts, 'a tag (ms)'), 'Serf'),
    compared('They know of a killed process', gossipCells(tenHosts, 'a killed process (ms)'), 'Serf'),
    compared('They know of a host that is off', gossipCells(tenHosts, 'a host that is off (ms)'), 'Serf'),
    compared('They know of a restarted process', gossipCells(tenHosts, 'a start (ms)'), 'Serf'),
    compared("A killed leader's shards are served again", [SERVED, ETCD_WRITES].map((name) => time(measure(LEADER_FAILOVER).median(name))), "etcd's next write"),
    ["A killed follower's shards are served again", time(measure(FOLLOWER_FAILOVER).median(SERVED)), ''],
    compared('A write at light load', systems.map((system) => time(measure(LIGHT_LOAD).median(`put, plain, leader, ${system}`))), 'etcd'),
    compared('Writes from 64 clients', systems.map((system) => figure(measure(ETCD_API).median(`put 64/many, ${system}`), '/s')), 'etcd'),
    compared('Memory of an idle leader', ['leader', 'etcd'].map((name) => idleCells(measure(IDLE), name)[1]), 'etcd'),
  ]);
}

export const BLOCKS: Readonly<Record<string, (measure: Measure) => string>> = {
  failover,
  pauses,
  'light-load': lightLoad,
  throughput,
  features,
  idle,
  load,
  'large-clusters': largeClusters,
  'large-failover': largeFailover,
  'long-links': longLinks,
  gossip,
  headlines,
};
