/** The commands that show, plan and configure the placement of shards. */
import type {
  LoadAnswer,
  ManagementClient,
  ShardPlan,
  ShardSettingsAnswer,
  ShardSettingsChange,
} from '../../../src/client.ts';
import { formatLoad } from '../../../src/model/shards/shard-load.ts';
import { formatDuration, parseDuration, SECOND_MS } from '../../../src/model/text/durations.ts';
import { errorMessage } from '../../../src/model/text/error-text.ts';
import { readClusterStatus, warnIfStale, warningIfStale, withVoter } from '../any-node.ts';
import { withNode, withNodeOrOnlyCluster } from '../connection.ts';
import { despiteElections } from '../elections.ts';
import { hostPairs, nodeResolver, readMembers, readNames, withHostColumn } from '../host-names.ts';
import { NodeNames } from '../../../src/model/text/node-names.ts';
import { EXIT_REFUSED, EXIT_USAGE, ExitError } from '../exit-codes.ts';
import type { GlobalOptions } from '../options.ts';
import { printable, printJson, printLine, printNotice, printPairs, printTable } from '../output.ts';
import {
  type KeyType,
  parseIntegerKey,
  parseTypedKey,
  type ShardHash,
  shardIn,
} from '../../../src/model/shards/shard-hash.ts';

// `funkctl shards` shows each node's shards and load, and `funkctl shards show` shows the owner of one shard.

const NO_MAP = 'there is no shard map yet; run `funkctl status` to see why';

/** The map is worth showing even if the leader, which has the load, does not respond. */
const LOAD_TIMEOUT_MS = 3_000;

export async function showShards(options: GlobalOptions): Promise<void> {
  const { nodeId, map, pendingVersion, load, names } = await withNodeOrOnlyCluster(options, async (client) => {
    const [response, { status }] = await Promise.all([client.shardMap({ ownersOnly: true }), client.status()]);
    warnIfStale(status);
    const names = await readNames(client);
    return { ...response, names, load: response.settings?.balance === 'load' ? await readLoad(client) : undefined };
  });
  if (map === null) throw new ExitError(EXIT_REFUSED, NO_MAP);
  const { version, committedAt, shardCount, nextShardCount, owners } = map;
  if (options.json)
    return printJson({ nodeId, version, committedAt, pendingVersion, shardCount, nextShardCount, owners, load });
  const total = shardCount + nextShardCount;
  const loads = new Map(load?.nodes.map((one) => [one.nodeId, one.load]));
  const mean = [...loads.values()].reduce((sum, one) => sum + one, 0) / loads.size;
  const loadCells = (value: number): string[] => (mean > 0 ? [formatLoad(value), (value / mean).toFixed(2)] : []);
  const loadHeads = mean > 0 ? ['Load/s', 'Load/mean'] : [];
  const table = [
    ['Node ID', 'Shards', 'Percent', ...loadHeads],
    ...owners.map((owner) => {
      const percent = total === 0 ? 0 : (owner.shardCount / total) * 100;
      const cells = [printable(owner.nodeId), String(owner.shardCount), `(${percent.toFixed(1)}%)`];
      return [...cells, ...loadCells(loads.get(owner.nodeId) ?? 0)];
    }),
  ];
  printTable(
    withHostColumn(
      table,
      'Host',
      owners.map((owner) => owner.nodeId),
      names,
    ),
  );
  printLine('');
  if (load !== undefined && mean > 0) {
    const rows = load.hottest.map((one) => [String(one.shard), printable(one.nodeId), ...loadCells(one.load)]);
    const ids = load.hottest.map((one) => one.nodeId);
    printTable(withHostColumn([['Hottest shards', 'Owner', ...loadHeads], ...rows], 'Host', ids, names));
    printLine('');
  }
  if (load !== undefined) printLine(`Placement by load: ${printable(load.state)}`);
  const change = nextShardCount === 0 ? '' : `, resizing to ${nextShardCount}`;
  printLine(`Reporting node: ${printable(nodeId)}    Total shards: ${shardCount}${change}`);
}

async function readLoad(client: ManagementClient): Promise<LoadAnswer | undefined> {
  try {
    return await client.load({ timeoutMs: LOAD_TIMEOUT_MS });
  } catch (error) {
    printNotice(`Warning: the load is not available: ${printable(errorMessage(error))}`);
    return undefined;
  }
}

function readMapAndNames(
  options: GlobalOptions,
): Promise<[Awaited<ReturnType<ManagementClient['shardMap']>>, NodeNames]> {
  return withNode(
    options,
    warningIfStale((client) => Promise.all([client.shardMap(), readNames(client)])),
  );
}

/** Shows one shard. During a resize, `count` specifies whether `shard` refers to the old or the new set of shards. */
export async function showShard(shard: number, count: number | undefined, options: GlobalOptions): Promise<void> {
  const [{ nodeId, map }, names] = await readMapAndNames(options);
  if (map === null) throw new ExitError(EXIT_REFUSED, NO_MAP);
  const numbering = count ?? map.shardCount;
  const isKnown = numbering === map.shardCount || (numbering === map.nextShardCount && numbering > 0);
  if (!isKnown) throw new ExitError(EXIT_REFUSED, `--of ${numbering}: the cluster has ${map.shardCount} shards`);
  if (shard >= numbering)
    throw new ExitError(EXIT_REFUSED, `shard ${shard} does not exist: shards are numbered from 0 to ${numbering - 1}`);
  const slot = numbering === map.shardCount ? shard : map.shardCount + shard;
  const owner = map.owners[map.ownerOf[slot] ?? -1];
  const standbys = map.standbys.flatMap(({ ownerOf }) => map.owners[(ownerOf[slot] ?? 0) - 1]?.nodeId ?? []);
  const epoch = map.epochs[slot] ?? 0;
  if (options.json)
    return printJson({ nodeId, shard, shardCount: numbering, owner, epoch, standbys, mapVersion: map.version });
  printPairs([
    ['Shard', `${shard} of ${numbering}`],
    ['Owner', `${printable(owner?.nodeId ?? '')} (worker id ${owner?.workerId ?? 0})`],
    ...hostPairs(owner?.nodeId ?? '', names),
    ['Epoch', String(epoch)],
    ['Standbys', standbys.length === 0 ? 'none' : names.besideIds(standbys.map(printable).join(', '))],
    ['Reporting node', printable(nodeId)],
  ]);
}

/** `funkctl owner`: shows which node owns a key's shard, according to the cluster's hash. */
export async function showOwner(key: string, keyType: KeyType, options: GlobalOptions): Promise<void> {
  const integer = parseIntegerKey(key);
  const hashed = parseTypedKey(key, keyType);
  if (hashed === undefined && keyType === 'data')
    throw usage(`--hex: "${printable(key)}" is not pairs of hexadecimal digits`);
  if (hashed === undefined) throw usage(`--integer: "${printable(key)}" is not a whole number from 0 to 2^64 - 1`);
  const [{ nodeId, map }, names] = await readMapAndNames(options);
  if (map === null) throw new ExitError(EXIT_REFUSED, 'there is no shard map yet; run `funkctl status` to see why');
  const { shardCount, version: mapVersion } = map;
  const shard = shardIn(map, hashed);
  const shardHash = map.shardHash as ShardHash;
  const owner = map.owners[map.ownerOf[shard] ?? -1];
  const epoch = map.epochs[shard] ?? 0;
  if (options.json) return printJson({ nodeId, key, keyType, shardHash, shard, shardCount, owner, epoch, mapVersion });
  const hint = keyType === 'text' && integer !== undefined ? ' (add --integer if your service passes a number)' : '';
  printPairs([
    ['Key', printable(key)],
    ['Owner', printable(owner?.nodeId ?? 'none')],
    ...hostPairs(owner?.nodeId ?? '', names),
    ['Shard', `${shard} of ${shardCount}`],
    ['Epoch', String(epoch)],
    ['Hash', `${shardHash}, ${keyType} key${hint}`],
  ]);
}

/** The maximum number of moves to list. The rest are summarized in one line. */
const MOVES_SHOWN = 20;

export interface PlanRequest {
  readonly without: readonly string[];
  readonly joined: readonly string[];
  readonly change: ShardSettingsChange;
}

/** `funkctl shards plan`: previews the effect of a change to the nodes or settings, without applying it. */
export async function planShards(request: PlanRequest, options: GlobalOptions): Promise<void> {
  const { plan, names } = await withNode(options, async (client) => {
    const members = await readMembers(client);
    const resolve = nodeResolver(members);
    const { without, joined, change } = request;
    const resolved = {
      without: without.map(resolve),
      joined: joined.map(resolve),
      change: withNodeIds(change, resolve),
    };
    return {
      plan: await despiteElections(client, options, () => client.planShards(resolved)),
      names: NodeNames.fromTags(members),
    };
  });
  if (options.json) return printJson(plan);
  const hasZones = plan.nodes.some((node) => node.zone !== '');
  const hasStandbys = plan.nodes.some((node) => node.standbyBefore + node.standbyAfter > 0);
  const table = [
    [
      'Node ID',
      ...(hasZones ? ['Zone'] : []),
      'Weight',
      'Now',
      'After',
      ...(hasStandbys ? ['Standby now', 'Standby after'] : []),
      'In',
      'Out',
    ],
    ...plan.nodes.map((node) => [
      printable(node.nodeId),
      ...(hasZones ? [printable(node.zone === '' ? '-' : node.zone)] : []),
      String(node.weight),
      String(node.before),
      String(node.after),
      ...(hasStandbys ? [String(node.standbyBefore), String(node.standbyAfter)] : []),
      node.movesIn === 0 ? '-' : `+${node.movesIn}`,
      node.movesOut === 0 ? '-' : `-${node.movesOut}`,
    ]),
  ];
  printTable(
    withHostColumn(
      table,
      'Host',
      plan.nodes.map((node) => node.nodeId),
      names,
    ),
  );
  printLine('');
  for (const line of explainPlan(plan)) printLine(line);
  printLine('');
  printLine('This is a dry run: nothing was changed.');
}

function explainPlan(plan: ShardPlan): string[] {
  const total = plan.shardCount + plan.nextShardCount;
  const lines = [`${plan.moved} of ${total} shards would move; ${fewest(plan)}.`];
  for (const move of plan.moves.slice(0, MOVES_SHOWN)) lines.push(`  ${moveLine(move)}`);
  const rest = plan.moves.slice(MOVES_SHOWN);
  if (rest.length > 0)
    lines.push(`  and ${rest.reduce((sum, move) => sum + move.count, 0)} between ${rest.length} other pairs of nodes`);
  if (plan.standbysMoved > 0) {
    const zones =
      plan.standbysMovedForZones > 0
        ? `, ${plan.standbysMovedForZones} of them to avoid sharing a zone with another copy`
        : '';
    lines.push(`${plan.standbysMoved} standbys would be newly assigned${zones}.`);
  }
  if (plan.steps > 1)
    lines.push(
      `This would take ${plan.steps} shard map updates, with at most ${plan.settings?.moveCap ?? 0} moves each.`,
    );
  return [...lines, ...plan.notes.map((note) => `Note: ${note}.`)];
}

function fewest(plan: ShardPlan): string {
  if (plan.moved === plan.fewest) return plan.moved === 0 ? 'all shards are in place' : 'that is the minimum';
  return plan.isFewestExact ? `the minimum is ${plan.fewest}` : `at least ${plan.fewest} must move`;
}

function moveLine(move: ShardPlan['moves'][number]): string {
  const way = move.from === '' ? `to ${printable(move.to)}` : `${printable(move.from)} to ${printable(move.to)}`;
  const promoted = move.toStandby > 0 ? `, ${move.toStandby} of them to a standby` : '';
  const examples = move.examples.length < move.count ? `${move.examples.join(', ')}, ...` : move.examples.join(', ');
  return `${way}: ${move.count} (${REASONS[move.reason]?.(printable(move.from)) ?? move.reason}${promoted}): ${examples}`;
}

const REASONS: Readonly<Record<string, (from: string) => string>> = {
  death: (from) => `${from} has failed`,
  drain: (from) => `${from} is drained`,
  excluded: (from) => `${from} is excluded`,
  pin: () => 'pinned',
  avoid: (from) => `avoids ${from}`,
  balance: () => 'balance',
  new: () => 'had no owner',
};

// `funkctl shards set`, `unset`, `resize` and `settings`: change and show the shard distribution settings.

export async function showSettings(options: GlobalOptions): Promise<void> {
  const [{ settings, map }] = await withNode(options, (client) =>
    // Reading the status fails or warns if the node has no leader, and so may have old settings.
    Promise.all([client.shardMap({ ownersOnly: true }), readClusterStatus(client)]),
  );
  if (settings === null)
    throw new ExitError(
      EXIT_REFUSED,
      "this node does not have the cluster's settings; run `funkctl status` to see why",
    );
  const shardHash = map === null ? undefined : (map.shardHash as ShardHash);
  if (options.json) return printJson({ ...settings, shardHash });
  printSettings(settings, shardHash);
}

export async function configureShards(change: ShardSettingsChange, options: GlobalOptions): Promise<void> {
  const {
    leaderId,
    settings,
    unknown,
    warnings = [],
  } = await withVoter({ ...options, isIdempotent: change.resize === undefined }, async (client) => {
    const [{ members }, configured] = await Promise.all([client.members(), readConfiguredNodes(client)]);
    const resolve = nodeResolver(members);
    // A name in the settings is an ID, even if that node has not joined.
    const resolved = withNodeIds(change, (node) => (configured.has(node) ? node : resolve(node)));
    const applied = await client.configureShards(resolved);
    const memberNames = new Set(members.map(({ name }) => name));
    return { ...applied, unknown: nodesIn(resolved).filter((node) => !memberNames.has(node)) };
  });
  // Settings may name nodes that will join later, so a mistyped name is not an error.
  for (const node of unknown)
    printNotice(`Warning: there is no node ${printable(node)}. The setting takes effect if it joins.`);
  for (const warning of warnings) printNotice(`Warning: ${printable(warning)}`);
  if (options.json) return printJson({ leaderId, settings });
  printLine('The settings are now:');
  printSettings(settings);
  if (change.resize?.kind === 'begin')
    printLine(
      'Applications that prepare for a resize now get the new shards too. To switch the keys over, run funkctl shards resize --done.',
    );
}

async function readConfiguredNodes(client: ManagementClient): Promise<ReadonlySet<string>> {
  const settings = (await client.shardMap({ ownersOnly: true }).catch(() => undefined))?.settings;
  const rules = settings ? [...settings.nodeWeights, ...settings.pins, ...settings.avoided] : [];
  return new Set([...rules.map(({ nodeId }) => nodeId), ...(settings?.excluded ?? [])]);
}

function withNodeIds(change: ShardSettingsChange, resolve: (argument: string) => string): ShardSettingsChange {
  const { nodeWeights, pin, avoid, unavoid, exclude, include } = change;
  const inRule = <Rule extends { readonly node: string }>(rule: Rule): Rule => ({ ...rule, node: resolve(rule.node) });
  return {
    ...change,
    ...(nodeWeights && { nodeWeights: nodeWeights.map(inRule) }),
    ...(pin && { pin: pin.map(inRule) }),
    ...(avoid && { avoid: avoid.map(inRule) }),
    ...(unavoid && { unavoid: unavoid.map(inRule) }),
    ...(exclude && { exclude: exclude.map(resolve) }),
    ...(include && { include: include.map(resolve) }),
  };
}

/** Returns the nodes that the change adds a setting for. Nodes whose settings are being removed are ignored. */
function nodesIn({ nodeWeights = [], pin = [], avoid = [], exclude = [] }: ShardSettingsChange): string[] {
  const weighted = nodeWeights.filter(({ weight }) => weight !== undefined);
  // A selector such as `zone=a` is not a node ID.
  const named = avoid.filter(({ node }) => !node.includes('='));
  return [...new Set([...[...weighted, ...pin, ...named].map(({ node }) => node), ...exclude])];
}

function printSettings(settings: ShardSettingsAnswer, shardHash?: string): void {
  const rules = (list: ShardSettingsAnswer['pins']): string =>
    listed(list.map(({ from, to, nodeId }) => `${range(from, to)} on ${printable(nodeId)}`));
  printPairs([
    ['Balanced by', printable(settings.balance || 'count')],
    ['Standbys per shard', String(settings.replicas)],
    ['Moves per shard map', settings.moveCap === 0 ? 'no limit' : `at most ${settings.moveCap}`],
    ['Worker id quarantine', formatDuration(settings.workerQuarantineMs)],
    ['Weights', listed(settings.nodeWeights.map(({ nodeId, weight }) => `${printable(nodeId)} ${weight}`))],
    ['Costs', listed(settings.shardCosts.map(({ from, to, cost }) => `${range(from, to)} cost ${cost}`))],
    ['Pinned', rules(settings.pins)],
    ['Avoided', rules(settings.avoided)],
    ['Excluded nodes', listed(settings.excluded.map(printable))],
    ['Shard count', settings.nextShardCount === 0 ? 'no resize in progress' : `resizing to ${settings.nextShardCount}`],
    ...(shardHash === undefined ? [] : [['Shard hash', printable(shardHash)] satisfies [string, string]]),
    ['Version', String(settings.version)],
  ]);
}

function listed(items: readonly string[]): string {
  return items.length === 0 ? 'none' : items.join('; ');
}

function range(from: number, to: number): string {
  return from === to ? `shard ${from}` : `shards ${from}-${to}`;
}

// Turns the options of `funkctl shards set`, `unset`, `plan` and `resize` into requests.

export interface SetFlags {
  readonly balance?: string;
  readonly replicas?: string;
  readonly moveCap?: string;
  readonly workerQuarantine?: string;
  readonly weight: readonly string[];
  readonly cost: readonly string[];
  readonly pin: readonly string[];
  readonly avoid: readonly string[];
  readonly exclude: readonly string[];
}

export interface PlanFlags {
  readonly without: readonly string[];
  readonly with: readonly string[];
  readonly withReplicas?: string;
  readonly withMoveCap?: string;
  readonly withWeight: readonly string[];
  readonly withCost: readonly string[];
  readonly withPin: readonly string[];
  readonly withAvoid: readonly string[];
  readonly withExclude: readonly string[];
}

export interface UnsetFlags {
  readonly balance?: boolean;
  readonly replicas?: boolean;
  readonly moveCap?: boolean;
  readonly workerQuarantine?: boolean;
  readonly weight: readonly string[];
  readonly cost: readonly string[];
  readonly pin: readonly string[];
  readonly avoid: readonly string[];
  readonly exclude: readonly string[];
}

export interface ResizeFlags {
  readonly done?: boolean;
  readonly abort?: boolean;
}

/** Must match `WORKER_QUARANTINE_MS` in `core/sharding`. */
const WORKER_QUARANTINE_DEFAULT_MS = 3_600_000;

export function setChange(flags: SetFlags): ShardSettingsChange {
  const change: ShardSettingsChange = {
    ...(flags.balance !== undefined && { balance: parseBalance(flags.balance) }),
    ...(flags.replicas !== undefined && { replicas: parseCount(flags.replicas, '--replicas') }),
    ...(flags.moveCap !== undefined && { moveCap: parseCount(flags.moveCap, '--move-cap') }),
    ...(flags.workerQuarantine !== undefined && { workerQuarantineMs: parseQuarantine(flags.workerQuarantine) }),
    ...(flags.weight.length > 0 && { nodeWeights: flags.weight.map(parseWeight) }),
    ...(flags.cost.length > 0 && { shardCosts: flags.cost.map(parseCost) }),
    ...(flags.pin.length > 0 && { pin: flags.pin.map((text) => parseRule(text, '--pin')) }),
    ...(flags.avoid.length > 0 && { avoid: flags.avoid.map((text) => parseRule(text, '--avoid')) }),
    ...(flags.exclude.length > 0 && { exclude: flags.exclude }),
  };
  return requireChange(change);
}

/** Builds the settings change for `plan`, which may be empty. */
export function plannedChange(flags: PlanFlags): ShardSettingsChange {
  const { withReplicas: replicas, withMoveCap: moveCap } = flags;
  return {
    ...(replicas !== undefined && { replicas: parseCount(replicas, '--with-replicas') }),
    ...(moveCap !== undefined && { moveCap: parseCount(moveCap, '--with-move-cap') }),
    nodeWeights: flags.withWeight.map(parseWeight),
    shardCosts: flags.withCost.map(parseCost),
    pin: flags.withPin.map((text) => parseRule(text, '--with-pin')),
    avoid: flags.withAvoid.map((text) => parseRule(text, '--with-avoid')),
    exclude: flags.withExclude,
  };
}

export function unsetChange(flags: UnsetFlags): ShardSettingsChange {
  return requireChange({
    ...(flags.balance === true && { balance: 'count' }),
    ...(flags.replicas === true && { replicas: 0 }),
    ...(flags.moveCap === true && { moveCap: 0 }),
    ...(flags.workerQuarantine === true && { workerQuarantineMs: WORKER_QUARANTINE_DEFAULT_MS }),
    ...(flags.weight.length > 0 && { nodeWeights: flags.weight.map((node) => ({ node, weight: undefined })) }),
    ...(flags.cost.length > 0 && {
      shardCosts: flags.cost.map((text) => ({ ...parseRange(text, '--cost'), cost: 1 })),
    }),
    ...(flags.pin.length > 0 && { unpin: flags.pin.map((text) => parseRange(text, '--pin')) }),
    ...(flags.avoid.length > 0 && { unavoid: flags.avoid.map((text) => parseRule(text, '--avoid')) }),
    ...(flags.exclude.length > 0 && { include: flags.exclude }),
  });
}

export function resizeChange(count: string | undefined, { done, abort }: ResizeFlags): ShardSettingsChange {
  const given = [count !== undefined, done === true, abort === true].filter(Boolean).length;
  if (given !== 1) throw usage('specify exactly one of: a new shard count, --done or --abort');
  if (count !== undefined) return { resize: { kind: 'begin', to: parseCount(count, 'the number of shards') } };
  return { resize: { kind: done === true ? 'done' : 'abort' } };
}

/** Parses a non-negative integer of at most nine digits. */
export function parseCount(text: string, what: string): number {
  if (!/^\d{1,9}$/.test(text)) throw usage(`${what} must be a whole number, not "${text}"`);
  return Number(text);
}

function parseBalance(text: string): 'count' | 'load' {
  if (text !== 'count' && text !== 'load') throw usage(`--balance must be count or load, not "${text}"`);
  return text;
}

function parseQuarantine(text: string): number {
  const ms = parseDuration(text, SECOND_MS);
  if (ms === undefined) throw usage(`--worker-quarantine ${text}: expected a duration such as 1h`);
  return Math.round(ms);
}

function parseWeight(text: string): { readonly node: string; readonly weight: number } {
  const [node, value] = splitPair(text, '--weight', 'node=number');
  const weight = Number(value);
  if (!(weight > 0)) throw usage(`--weight ${text}: the weight must be greater than 0`);
  return { node, weight };
}

function parseCost(text: string): { readonly from: number; readonly to: number; readonly cost: number } {
  const [shards, cost] = splitPair(text, '--cost', 'shards=number');
  return { ...parseRange(shards, '--cost'), cost: parseCount(cost, '--cost') };
}

function parseRule(text: string, flag: string): { readonly from: number; readonly to: number; readonly node: string } {
  const [shards, node] = splitPair(text, flag, 'shards=node');
  return { ...parseRange(shards, flag), node };
}

/** Parses a shard such as `7`, or a range such as `0-99`. */
function parseRange(text: string, flag: string): { readonly from: number; readonly to: number } {
  const match = /^(\d{1,9})(?:-(\d{1,9}))?$/.exec(text);
  if (match === null) throw usage(`${flag}: "${text}" is not a shard such as 7 or a range such as 0-99`);
  const from = Number(match[1]);
  return { from, to: match[2] === undefined ? from : Number(match[2]) };
}

function splitPair(text: string, flag: string, form: string): [string, string] {
  const at = text.indexOf('=');
  if (at <= 0 || at === text.length - 1) throw usage(`${flag} ${text}: expected ${form}`);
  return [text.slice(0, at), text.slice(at + 1)];
}

function requireChange(change: ShardSettingsChange): ShardSettingsChange {
  if (Object.keys(change).length === 0) throw usage('specify at least one setting; see --help');
  return change;
}

function usage(text: string): ExitError {
  return new ExitError(EXIT_USAGE, text);
}
