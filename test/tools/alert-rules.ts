/** Generates `grafana/alerts.yaml` and `docs/reference/alerts.md` from the catalog of problems (`npm run docs`). */
import { join } from 'node:path';
import { GRADE_OF, type Problem, PROBLEMS, SUBJECT, withSubject } from '../../src/model/health/problems.ts';
import { ROOT } from './source-tree.ts';

interface Alert {
  readonly name: string;
  readonly comment?: string;
  readonly expr: readonly string[];
  readonly for: string;
  readonly severity: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly summary: string;
  readonly advice: string;
}

const CLUSTER = 'job, namespace, cluster';
const TARGET = 'job, namespace, instance';
const IDENTITY = `${TARGET}, cluster, node, node_kind`;
/** With scrapes every 60 s, a critical alert needs two bad samples and a warning three. */
const DELAY = { fault: '90s', warning: '2m' } as const;
const RESPONDING = 'funknode:up{node_kind!="non-member"} == 1';
/** After Prometheus has restarted, an address can have two identities for a few minutes. */
const ONE_TARGET = `topk by (${TARGET}) (1, funknode:target)`;
/** Out of the 20 evaluations in five minutes. Two bad scrapes at an interval of 60 s make 8. */
const FREQUENT = 9;
const ALERTING = Object.entries(PROBLEMS).filter(([, { alert }]) => alert !== false);
const NODE = nameOf('$labels.node');

/** Adds the cluster and the node to a metric, which lacks them if the targets are static. */
function identified(metric: string): string {
  return `max by (${TARGET}) (${metric}) * on (${TARGET}) group_right group by (${IDENTITY}) (${ONE_TARGET})`;
}

function problems(names: readonly string[], stage = ''): string {
  return `funknode:problem${stage}{problem${names.length === 1 ? '=' : '=~'}"${names.join('|')}"}`;
}

const RECORDS: readonly (readonly [name: string, comment: string, expr: readonly string[]])[] = [
  [
    'funknode:target',
    'The node behind each target, which is remembered while the target is down. The value orders old and new identities.',
    [
      `topk by (${TARGET}) (1,`,
      `time() * group by (${IDENTITY}) (label_replace(funknode_node_info, "node_kind", "$1", "kind", "(.*)"))`,
      `or max_over_time(funknode:target[1h]) and on (${TARGET}) up == 0`,
      `or 0 * group by (${IDENTITY}) (up{node_kind=~"voter|non-voter|non-member"}))`,
    ],
  ],
  ['funknode:up', 'Whether each node responds to scrapes.', [identified('up')]],
  ['funknode:view_rank', "How reliable each node's view is.", [identified('funknode_health_view_rank')]],
  [
    'funknode:witness',
    'The nodes that speak for each cluster: the leader, or else those that know it, or else all that follow the log.',
    [`funknode:view_rank > 0 == on (${CLUSTER}) group_left max by (${CLUSTER}) (funknode:view_rank)`],
  ],
  [
    'funknode:problem',
    'The current problems of each cluster, including those that do not alert because another one explains them.',
    [
      `group by (${CLUSTER}, problem, severity, subject) (`,
      `group by (${TARGET}, problem, severity, subject) (`,
      `funknode_health_problem{scope="node"} or funknode_health_problem and on (${TARGET}) funknode:witness)`,
      `* on (${TARGET}) group_left (cluster) ${ONE_TARGET})`,
    ],
  ],
  [
    'funknode:problem:unexplained',
    'The problems that no other problem explains.',
    [
      'funknode:problem',
      ...ALERTING.flatMap(([name, { causes, localCauses, alertsDespiteLocalCause }]) => [
        ...(causes ? [`unless (${problems([name])} and on (${CLUSTER}) ${problems(causes)})`] : []),
        ...(localCauses && !alertsDespiteLocalCause
          ? [`unless (${problems([name])} and on (${CLUSTER}, subject) ${problems(localCauses)})`]
          : []),
      ]),
    ],
  ],
  [
    'funknode:problem:alerting',
    'A problem that was present for about half of the last five minutes continues across short gaps.',
    [
      'funknode:problem:unexplained or last_over_time(funknode:problem:unexplained[75s])',
      `and count_over_time(funknode:problem:unexplained[5m]) >= ${FREQUENT}`,
    ],
  ],
  [
    'funknode:target:labels',
    "All labels of each node's target. A stopped node leaves /sd, and its alert would start again if they were forgotten.",
    [
      `topk by (${CLUSTER}, node) (1, group without (cluster, node, node_needed) (up)`,
      `* on (${TARGET}) group_left (cluster, node) ${ONE_TARGET}`,
      `or on (${CLUSTER}, node) max_over_time(funknode:target:labels[1h])`,
      `and on (${CLUSTER}, node) label_replace(funknode:problem or funknode:problem:alerting, "node", "$1", "subject", "(.*)"))`,
    ],
  ],
  [
    'funknode:subject_name',
    'The name that people know each subject by. As in funkctl, it is the host name if the ID is generated.',
    [
      `topk by (${CLUSTER}, subject) (1, group by (${CLUSTER}, subject, host_name) (`,
      `group by (${TARGET}, subject, host_name) (funknode_health_subject_host) * on (${TARGET}) group_left (cluster) ${ONE_TARGET}))`,
      `or on (${CLUSTER}, subject) label_replace(group by (${CLUSTER}, subject) (funknode:problem or funknode:problem:alerting), "host_name", "$1", "subject", "(.*)")`,
    ],
  ],
  [
    'funknode:token_end_timestamp_seconds',
    "The expiry time of Prometheus's token, which is remembered while no node responds.",
    [
      `min by (${CLUSTER}) (${identified('funknode_http_token_end_timestamp_seconds')})`,
      `or last_over_time(funknode:token_end_timestamp_seconds[1h]) and on (${CLUSTER}) funknode:up`,
      `unless on (${CLUSTER}) ${RESPONDING}`,
    ],
  ],
];

const TOKEN_COMMAND = 'funkctl token create prometheus --permission read --for 8760h';
const TOKEN_ADVICE = `Give Prometheus a new one: ${TOKEN_COMMAND}`;
const EXPIRED = 'funknode:token_end_timestamp_seconds <= time()';
const UNSTABLE = problems(['NodeFlapping', 'DiskSlow', 'DiskStalled', 'Late', 'NoLeader', 'PortUnreachable']);

/** The alerts for what no node can know: absence, trends, and the state of the monitoring itself. */
const COMPUTED: readonly Alert[] = [
  {
    name: 'ClusterDown',
    comment: 'The range covers targets that disappear with their nodes, or when Prometheus restarts during the outage.',
    expr: [
      `group by (${CLUSTER}) (last_over_time(funknode:up{node_kind!="non-member"}[1h]))`,
      `unless on (${CLUSTER}) ${RESPONDING}`,
      `unless on (${CLUSTER}) ${EXPIRED}`,
    ],
    for: DELAY.fault,
    severity: 'critical',
    summary: 'No node responds to Prometheus',
    advice: "Prometheus's Targets page shows the error. If the nodes are down, start the voters with their data.",
  },
  {
    name: 'NoTargets',
    expr: ['absent(funknode:target)'],
    for: '2m',
    severity: 'critical',
    summary: 'Prometheus has not found any funknode',
    advice: 'All nodes are down, or the addresses or the token in the scrape configuration are wrong.',
  },
  {
    name: 'ScrapeFailing',
    comment: 'A target that is down is not enough, because a list of targets can outlive a node that was removed.',
    expr: [
      `min by (${CLUSTER}) (${identified('funknode_health_targets_running')}`,
      `and on (${TARGET}) funknode:witness) > sum by (${CLUSTER}) (funknode:up)`,
      'and on (job, namespace) max_over_time(up[90s]) == 0',
      `unless on (${CLUSTER}) ${problems(['PortUnreachable', 'NodeFlapping'])}`,
    ],
    for: '2m',
    severity: 'warning',
    summary: 'Prometheus cannot scrape a node that is running',
    advice: "Prometheus's Targets page shows the node and the error.",
  },
  {
    name: 'ScrapeTokenExpiring',
    expr: ['funknode:token_end_timestamp_seconds - time() > 0 < 14 * 86400'],
    for: '2m',
    severity: 'warning',
    summary: "Prometheus's token expires within 14 days",
    advice: TOKEN_ADVICE,
  },
  {
    name: 'ScrapeTokenExpired',
    expr: [EXPIRED],
    for: DELAY.fault,
    severity: 'critical',
    summary: "Prometheus's token has expired, so the cluster is not monitored",
    advice: TOKEN_ADVICE,
  },
  {
    name: 'HealthUnknown',
    expr: [`group by (${CLUSTER}) (${RESPONDING} unless on (${TARGET}) funknode:view_rank)`],
    for: '2m',
    severity: 'warning',
    summary: "Prometheus does not get a node's health metrics, so alerts are missing",
    advice:
      "Check that the job's metric_relabel_configs keep the health metrics, and that it scrapes each node's own HTTP port.",
  },
  {
    name: 'Restarting',
    comment: 'No leader remembers the failures of a single node, or of nodes that crash together.',
    expr: [
      `group by (${CLUSTER}) (${identified(`changes(process_start_time_seconds[10m]) and on (${TARGET}) funknode:target`)} > 3)`,
      `unless on (${CLUSTER}) ${problems(['NodeFlapping'])}`,
    ],
    for: '2m',
    severity: 'warning',
    summary: 'A node has restarted more than three times in ten minutes',
    advice: "The dashboard's Uptime panel shows which. Look for crashes in its log, and check its memory limit.",
  },
  {
    name: 'LeaseLost',
    comment: 'Each voter that restarts can hand over leadership once, here and in the next rule.',
    expr: [
      `max by (${CLUSTER}) (${identified('increase(funknode_sharding_lease_losses_total[10m])')})`,
      ...exceedsRestarts(),
    ],
    for: '3m',
    severity: 'warning',
    summary: 'A node is repeatedly losing its lease',
    advice: "The dashboard's Lost leases panel shows which. Check its CPU time and its network, or lengthen the lease.",
  },
  {
    name: 'Elections',
    expr: [
      `sum by (${CLUSTER}) (${identified('increase(funknode_raft_elections_won_total[10m])')})`,
      ...exceedsRestarts(),
    ],
    for: '3m',
    severity: 'warning',
    summary: 'The leader changes frequently',
    advice:
      'The usual cause is voters with too little CPU time or slow disks. If the timing is fixed, run funkctl timing --adaptive.',
  },
  {
    name: 'StoreGrowing',
    expr: [
      `group by (${CLUSTER}) (funknode:witness and on (${TARGET}) (`,
      'predict_linear(funknode_kv_bytes[1h], 4 * 3600) > funknode_kv_quota_bytes',
      'and funknode_kv_bytes > funknode_kv_quota_bytes / 4',
      'and predict_linear(funknode_kv_bytes[10m], 4 * 3600) > funknode_kv_quota_bytes))',
      `unless on (${CLUSTER}) funknode:problem{problem=~"(Store|History)(Nearly)?Full"}`,
    ],
    for: '15m',
    severity: 'warning',
    summary: 'At its current growth, the store will be full within four hours',
    advice: "Find the client that adds the keys, or raise --quota-backend-bytes and the voters' memory limits.",
  },
  {
    name: 'GossipUnreadable',
    expr: [
      `${identified('rate(funknode_swim_dropped_total{reason=~"notEncrypted|noKeyFits|labelled|unlabelled|badLabel"}[3m])')} > 0`,
    ],
    for: '5m',
    severity: 'warning',
    summary: `${NODE} is receiving gossip that it cannot read`,
    advice:
      'A sender uses a different gossip key or label. docs/guides/gossip-encryption.md explains how to tell the causes apart.',
  },
];

const NEWER_PROBLEM: Alert = {
  name: 'Problem',
  comment: 'A problem that newer nodes report, and that has no rule above.',
  expr: [
    `group by (${CLUSTER}, problem, severity) (funknode:problem:alerting{problem!~"${Object.keys(PROBLEMS).join('|')}"})`,
  ],
  for: DELAY.warning,
  severity: '{{ $labels.severity }}',
  summary: 'The nodes report {{ $labels.problem }}',
  advice: 'funkctl top shows the details and the remedy.',
};

function exceedsRestarts(): string[] {
  const started = 'min_over_time(funknode_node_uptime_seconds[10m]) < bool 120';
  return [
    `> 3 + sum by (${CLUSTER}) (${identified(started)}`,
    `unless on (${TARGET}) last_over_time(funknode_node_role{role=~"NonVoter|NonMember"}[10m]) == 1)`,
    `unless on (${CLUSTER}) count_over_time(${UNSTABLE}[10m]) >= ${FREQUENT}`,
  ];
}

/** Returns a template pipeline that runs a query in which `HERE` selects the alert's cluster. */
function queryHere(query: string): string {
  const format = query.replace('HERE', 'job=%q,namespace=%q,cluster=%q');
  return `printf \`${format}\` $labels.job $labels.namespace $labels.cluster | query`;
}

/** Returns a template for the name of the subject in a variable. */
function nameOf(variable: string): string {
  const query = queryHere('funknode:subject_name{HERE,subject=%q}').replace(' | query', ` ${variable} | query`);
  return `{{ with ${query} }}{{ . | first | label "host_name" }}{{ else }}{{ ${variable} }}{{ end }}`;
}

/** Returns a template pipeline for the names of the subjects that a selector has in the alert's cluster. */
function namesIn(selector: string): string {
  return `${queryHere(`funknode:subject_name{HERE} and on (${CLUSTER}, subject) ${selector}`)} | sortByLabel "host_name"`;
}

function listOf(selector: string, opening = ''): string {
  return `{{ range $i, $s := ${namesIn(selector)} }}{{ if $i }}, ${opening && `{{ else }}${opening}`}{{ end }}{{ $s.Labels.host_name }}{{ end }}`;
}

function adviceOf({ advice, command }: Problem, subject: string, quote = ''): string {
  return command === undefined ? advice : `${advice}: ${quote}${withSubject(command, subject)}${quote}`;
}

function alertsFor([name, problem]: readonly [string, Problem]): Alert[] {
  const { severity, alertPer } = problem;
  const selected = problems([name], ':alerting');
  const firing = `ALERTS{problem="${name}", alertstate="firing"}`;
  const joint: Alert = {
    name: problem.alert || name,
    expr: [`group by (${CLUSTER}) (${selected})`],
    for: DELAY[severity],
    severity: GRADE_OF[severity],
    labels: { problem: name },
    summary: withSubject(problem.summary, listOf(selected)) + detailsOf(name),
    advice: adviceOf(problem, `{{ with ${namesIn(selected)} }}{{ . | first | label "host_name" }}{{ end }}`),
  };
  if (name === 'NextLossStopsCluster') {
    const comment =
      'It starts once the same voter stays out, unlike in a rolling restart, and continues whichever is out.';
    const expr = [
      `group by (${CLUSTER}) (${selected}`,
      `and ${selected} offset 45s`,
      `and ${selected} offset 90s`,
      `or ${selected} and on (${CLUSTER}) last_over_time(${firing}[2m]))`,
    ];
    return [{ ...joint, comment, expr, for: '30s' }];
  }
  if (alertPer === undefined) return [joint];
  const own = alertPer === 'node' || alertPer === 'peer' ? nameOf('$labels.subject') : '{{ $labels.subject }}';
  const single: Alert = {
    ...joint,
    expr: [selected],
    labels: { problem: name, [alertPer]: '{{ $labels.subject }}' },
    summary: withSubject(problem.summary, own),
    advice: adviceOf(problem, own),
  };
  if (alertPer === 'peer') return [single];
  if (alertPer === 'node') {
    const targets = 'label_replace(funknode:target:labels, "subject", "$1", "node", "(.*)")';
    return [
      {
        ...single,
        expr: [targets, `and on (${CLUSTER}, subject) ${selected}`, `or on (${CLUSTER}, subject) ${selected}`],
      },
    ];
  }
  const many = `count by (${CLUSTER}) (${selected}) > 2`;
  return [
    {
      ...single,
      expr: [`${selected} unless on (${CLUSTER}) ${many}`, `or ${selected} and on (${CLUSTER}, subject) ${firing}`],
    },
    { ...joint, comment: 'Three or more probably have one cause, so they share an alert.', expr: [many] },
  ];
}

function detailsOf(name: string): string {
  if (name === 'NoLeader') return listOf(problems(['NodeDown']), '. Down or unreachable: ');
  if (name !== 'PortUnreachable' && name !== 'EntitiesUnreachable') return '';
  const ports = `funknode_health_port_unreachable{purpose${name === 'PortUnreachable' ? '!=' : '='}"entities"}`;
  const found = queryHere(`topk(8, group by (protocol, port) (${ports} and on (${TARGET}) funknode:target{HERE}))`);
  return `{{ range $i, $s := ${found} }}{{ if $i }},{{ else }} on{{ end }} {{ $s.Labels.protocol }} port {{ $s.Labels.port }}{{ end }}`;
}

function quote(text: string): string {
  return /^\w+$/.test(text) ? text : `'${text.replaceAll("'", "''")}'`;
}

function formatRule(
  head: string,
  comment: string | undefined,
  expr: readonly string[],
  rest: readonly string[] = [],
): string {
  const lines = [
    ...(comment ? [`# ${comment}`] : []),
    `- ${head}`,
    '  expr: >-',
    ...expr.map((line) => `    ${line}`),
    ...rest,
  ];
  return lines.map((line) => `      ${line}\n`).join('');
}

function formatAlert(alert: Alert): string {
  const labels = Object.entries({ severity: alert.severity, ...alert.labels });
  const where = '{{ $labels.cluster }} ({{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.job }}): ';
  return formatRule(`alert: Funknode${alert.name}`, alert.comment, alert.expr, [
    `  for: ${alert.for}`,
    `  labels: { ${labels.map(([name, value]) => `${name}: ${quote(value)}`).join(', ')} }`,
    '  annotations:',
    `    summary: ${quote((alert.name === 'NoTargets' ? '' : where) + alert.summary)}`,
    `    description: ${quote(alert.advice)}`,
  ]);
}

function rulesFile(): string {
  const records = RECORDS.map(([name, comment, expr]) => formatRule(`record: ${name}`, comment, expr));
  const alerts = [...ALERTING.flatMap(alertsFor), NEWER_PROBLEM, ...COMPUTED].map(formatAlert);
  return `# Prometheus rules, to load with \`rule_files\` (docs/reference/alerts.md). Generated by \`npm run docs\`.
# \`critical\`: requests are failing. \`warning\`: the cluster works, but has lost redundancy or will soon need attention.
# A cluster is identified by the labels job, namespace and cluster. Keep the rules in one group, and in this order.
groups:
  - name: funknode
    interval: 15s
    rules:
${[...records, ...alerts].join('\n')}`;
}

function alertsPage(): string {
  const row = (...cells: string[]): string => {
    const texts = cells.map((cell) => cell.replaceAll(NODE, 'NAME').replaceAll('|', '\\|'));
    return `| ${texts.join(' | ')} |`.replaceAll(SUBJECT, 'NAME');
  };
  const reported = Object.entries(PROBLEMS).map(([name, problem]) => {
    const { alert, severity, check, summary } = problem;
    const title = alert === undefined ? `\`${name}\`` : `${alert ? `\`${alert}\`` : 'none'} (\`${name}\`)`;
    return row(title, GRADE_OF[severity], check, summary, adviceOf(problem, SUBJECT, '`'));
  });
  const computed = COMPUTED.map(({ name, severity, for: delay, summary, advice }) =>
    row(`\`${name}\``, severity, delay, summary, advice.replace(TOKEN_COMMAND, '`$&`')),
  );
  return `# Alerts

<!-- Generated by \`npm run docs\` from src/model/health/problems.ts and test/tools/alert-rules.ts. -->

These are the alerts in \`grafana/alerts.yaml\`. Their names start with \`Funknode\`. [Monitoring](../guides/monitoring.md) shows how to load them, and [Health](health.md) gives the conditions that nodes observe.

## Problems that nodes report

A critical alert fires once its problem has lasted ${DELAY.fault}, and a warning after ${DELAY.warning}. The \`problem\` label is in parentheses where it differs from the alert's name. \`FunknodeProblem\` covers any problem that is newer than the loaded rules.

The labels \`subject\` and \`node\` hold a node's ID. The summary and the description show its host name in place of a generated ID, as \`funkctl\` does. An alert about one node also has the labels of that node's target, such as \`instance\`. \`NoLeader\` lists the voters that are down or unreachable.

| Alert | Severity | Line in \`funkctl check\` | Meaning | What to do |
|---|---|---|---|---|
${reported.join('\n')}

## Absence and trends

Prometheus computes these alerts, so the console does not show them.

| Alert | Severity | Fires after | Meaning | What to do |
|---|---|---|---|---|
${computed.join('\n')}
`;
}

export function alertFiles(): (readonly [path: string, text: string])[] {
  return [
    [join(ROOT, 'grafana/alerts.yaml'), rulesFile()],
    [join(ROOT, 'docs/reference/alerts.md'), alertsPage()],
  ];
}
