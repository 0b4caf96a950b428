/** Builds the Containerfile and runs compose.yaml with podman, using the commands in kubernetes.md. */
import assert from 'node:assert/strict';
import { closeSync, constants, openSync, writeSync } from 'node:fs';
import { before } from 'node:test';
import { SpawnedProcess } from '../../support/spawned-process.ts';
import { until } from '../../support/until.ts';
import { attempt, guideBlock, guideCode, scenario, setUpPodman, sh } from '../scenario.ts';

const GUIDE = 'kubernetes.md';
const [BUILD = '', WRITE_SECRET = '', UP = ''] = guideBlock(GUIDE, 'podman build').trim().split('\n');
/** A writable copy of the checkout, because the guide creates a file in it. */
const CHECKOUT = '/scratch/checkout';
const IN_DIRECTORY = `cd ${CHECKOUT}/examples/deploy &&`;
const COMPOSE = `${IN_DIRECTORY} podman compose`;
const NODES = ['node1', 'node2', 'node3'];
const BUILD_TIMEOUT_MS = 900_000;
const WAIT_MS = 180_000;

async function untilPrinted(script: string, expected: RegExp): Promise<void> {
  const check = async (): Promise<boolean | string> => {
    const { out, output } = await attempt(script);
    return expected.test(out) || output;
  };
  await until(`${script} prints ${expected}`, check, WAIT_MS);
}

const containerOf = (service: string): string => `funknode_${service}_1`;

async function untilHealthy(): Promise<void> {
  for (const container of NODES.map(containerOf)) {
    await untilPrinted(`podman exec ${container} funkctl status`, /State: +Operational.*Voters: +3: 1 can fail/su);
    await sh(`podman healthcheck run ${container}`);
  }
}

/** Imports Debian's Prometheus, with a shell as in the official image, under the name that compose.yaml uses. */
async function importPrometheus(): Promise<void> {
  await sh(`mkdir prometheus
    cp --parents --dereference /usr/bin/{prometheus,busybox} $(ldd /usr/bin/{prometheus,busybox} | grep -o '\\s/\\S*' | sort -u) prometheus/
    for name in sh sleep timeout; do ln -s busybox prometheus/usr/bin/$name; done
    tar -C prometheus -c . | podman import --quiet --change 'ENV PATH=/usr/bin' \\
      - "$(grep -o 'docker.io/prom/.*' /checkout/examples/deploy/compose.yaml)"`);
}

before(async () => {
  await setUpPodman();
  await sh(`mkdir ${CHECKOUT} upper work
    mount -t overlay -o lowerdir=/checkout,upperdir=upper,workdir=work overlay ${CHECKOUT}`);
  await sh(`cd ${CHECKOUT} && ${BUILD}`, BUILD_TIMEOUT_MS);
});

scenario('a node runs as PID 1 without privileges, stops gracefully, and keeps its data in the volume', async () => {
  const start = async (): Promise<void> => {
    await sh(`podman run --detach --replace --name single --read-only --cap-drop ALL --volume single:/data \\
      funknode --node-id single --bootstrap`);
    await untilPrinted('podman exec single funkctl status', /State: +Operational/u);
  };
  await start();
  assert.match(await sh('podman exec single cat /proc/1/status'), /^Uid:\s+65534\s/mu);
  assert.match(await sh('podman exec single cat /proc/1/cmdline'), /funknode.--data-dir/su);
  await sh('podman exec single funkctl kv put kept in-the-volume');
  await sh('podman stop --time 30 single');
  assert.equal(await sh('podman wait single'), '0\n');
  await start();
  assert.match(await sh('podman exec single funkctl kv get kept'), /in-the-volume/u);
  await sh('podman rm --force single');
});

scenario('a container stops on a SIGTERM that arrives while its node is starting', async () => {
  await sh(`mkfifo -m 666 settings.yaml
    podman run --detach --name early --volume "$PWD/settings.yaml:/settings.yaml" funknode --config /settings.yaml`);
  let pipe = -1;
  await until('the node is reading its settings', () => {
    try {
      pipe = openSync('settings.yaml', constants.O_WRONLY | constants.O_NONBLOCK);
      return true;
    } catch (error) {
      return String(error);
    }
  });
  await sh('podman kill --signal TERM early');
  writeSync(pipe, 'bootstrap: true\n');
  closeSync(pipe);
  assert.match(await sh('podman wait early', 30_000), /^(0|143)\n$/u);
});

scenario('compose.yaml forms a cluster that Prometheus scrapes, and that survives a kill and a restart', async () => {
  await importPrometheus();
  await sh(`cd ${CHECKOUT} && ${WRITE_SECRET}`);
  await using up = new SpawnedProcess('bash', ['-ec', UP], { name: 'compose', cwd: CHECKOUT, detached: true });
  await up.waitUntil('a running node', () => /Operational/u.exec(up.output) ?? undefined, WAIT_MS);
  await untilHealthy();
  const members = await sh(`${IN_DIRECTORY} ${guideCode(GUIDE, 'exec node1')}`);
  for (const node of NODES) assert.match(members, new RegExp(`${node} .*alive`, 'u'));
  const prometheus = 'curl --silent http://127.0.0.1:9090/api/v1';
  await untilPrinted(`${prometheus}/query --data-urlencode 'query=sum(up{job="funknode"})'`, /,"3"\]/u);
  assert.match(await sh(`${prometheus}/rules`), /"type":"alerting"/u);

  await sh(`podman exec ${containerOf('node1')} funkctl kv put kept across-restarts`);
  const pidOfThird = `podman inspect --format '{{.State.Pid}}' ${containerOf('node3')}`;
  await sh(`kill -KILL "$(${pidOfThird})"`);
  await untilPrinted(`podman inspect --format '{{.RestartCount}}' ${containerOf('node3')}`, /^1/u);
  await untilHealthy();

  // The containers are created again, with new addresses.
  await sh(`${COMPOSE} down`);
  await up.endedOrKilled(30_000);
  await sh(`${COMPOSE} up --build --detach`, BUILD_TIMEOUT_MS);
  await untilHealthy();
  assert.match(await sh(`podman exec ${containerOf('node3')} funkctl kv get kept`), /across-restarts/u);
  await sh(`${COMPOSE} down`);
});
