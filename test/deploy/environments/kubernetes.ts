/**
 * Follows docs/guides/kubernetes.md: the StatefulSet with a secret and with certificates, and the Deployments of
 * applications. Each has a namespace in the same cluster. Every scenario leaves its pods as it found them, so that any can run alone.
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import type { TestContext } from 'node:test';
import { parseAllDocuments } from 'yaml';
import { until } from '../../support/until.ts';
import { buildPythonImage, buildToolsImage, startKubernetes, succeeds, useNamespace } from '../kubernetes-cluster.ts';
import type { HttpReport } from '../programs/http-load.ts';
import type { StoreReport } from '../programs/store-load.ts';
import { attempt, guideBlock, guideCode, PACKAGE, scenario, sh } from '../scenario.ts';

const GUIDE = 'kubernetes.md';
const ROLLOUTS = 10;
const code = (text: string): string => guideCode(GUIDE, text);
const funkctl = (args: string, pod = 'membership-0'): string => `kubectl exec ${pod} -- funkctl ${args}`;

/** Declares scenarios that share a namespace. The first one that runs calls `deploy`. */
function namespace(name: string, deploy: () => Promise<void>): typeof scenario {
  let deployed: Promise<void> | undefined;
  const prepare = async (): Promise<void> => {
    await useNamespace(`${name}-${process.pid}`);
    const directory = `/scratch/${name}-${process.pid}`;
    await sh(`mkdir -p ${directory} && cp -r ${PACKAGE}/examples ${directory}`);
    process.chdir(directory);
    await deploy();
  };
  return (title, run) =>
    scenario(`${name}: ${title}`, async (t) => {
      deployed ??= prepare();
      await deployed;
      await run(t);
    });
}

/** Runs `action` once a client's pod is ready. The pod gets the cluster's secret, or else a certificate in /tls. */
async function withClient<Result>(container: object, action: () => Promise<Result>): Promise<Result> {
  const hasTls = (await attempt('kubectl get secret shop-tls')).code === 0;
  const defaults = {
    name: 'client',
    env: [
      { name: 'FUNKNODE_SECRET', valueFrom: { secretKeyRef: { name: 'membership', key: 'secret', optional: true } } },
    ],
    // Without a request, the pod gets almost no CPU time on a busy machine.
    resources: { requests: { cpu: '200m' } },
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    volumeMounts: hasTls ? [TLS_MOUNT] : [],
  };
  const spec = {
    restartPolicy: 'Never',
    terminationGracePeriodSeconds: 0,
    securityContext: { runAsNonRoot: true, runAsUser: 65534, seccompProfile: { type: 'RuntimeDefault' } },
    containers: [{ ...defaults, ...container }],
    volumes: hasTls ? [{ name: 'tls', secret: { secretName: 'shop-tls' } }] : [],
  };
  const metadata = { name: 'client', labels: { 'membership-client': 'true' } };
  writeFileSync('client.json', JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata, spec }));
  try {
    await sh('kubectl create -f client.json && kubectl wait --for=condition=Ready --timeout=90s pod/client');
    return await action();
  } finally {
    await sh('kubectl delete --ignore-not-found pod client');
  }
}

/** Runs `action` while a pod runs one of the programs in `programs/`, and returns the program's report. */
function underLoad<Report>(command: readonly string[], action: () => Promise<void>): Promise<Report> {
  const container = {
    image: 'shop',
    command: ['node', '--no-warnings', ...command],
    readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 2 },
  };
  return withClient(container, async () => {
    await action();
    return JSON.parse(await sh(`curl -fsS "$(kubectl get pod client -o jsonpath={.status.podIP}):8080"`)) as Report;
  });
}

/** Checks that `action` costs no lock and no write, neither through the clients' Service nor the headless one. */
async function losesNothing(t: TestContext, action: () => Promise<void>): Promise<void> {
  const hosts = (await sh('kubectl get services -o jsonpath={..metadata.name}')).split(' ');
  const reports = await underLoad<StoreReport[]>(['store-load.ts', ...hosts], action);
  for (const report of reports) t.diagnostic(JSON.stringify(report));
  assert.deepEqual(
    reports.map(({ host, locksHeld, failures, writes }) => ({ host, locksHeld, failures, hasWritten: writes > 0 })),
    hosts.map((host) => ({ host, locksHeld: 3, failures: [], hasWritten: true })),
  );
}

/** Waits until exactly `count` pods exist, and all are ready and vote. */
async function hasVoters(count: number): Promise<void> {
  await succeeds(
    `pods=$(kubectl get pods --selector app=membership --no-headers); echo "$pods"
    test "$(wc -l <<<"$pods") $(grep -c '1/1 *Running' <<<"$pods")" = '${count} ${count}'
    status=$(${funkctl('status')}); echo "$status"
    grep -q '^State: *Operational' <<<"$status"
    grep -q '^Voters: *${count}: ${(count - 1) / 2} can fail' <<<"$status"`,
  );
}

/**
 * Deletes pods of the StatefulSet, and waits until their UIDs are gone. `kubectl delete` 1.34 can wait forever for a
 * replacement that has the same name.
 */
async function deletePods(pods: string, options = ''): Promise<void> {
  const uids = async (selection: string): Promise<string[]> =>
    (await sh(`kubectl get pods ${selection} --no-headers -o custom-columns=:metadata.uid`)).trim().split('\n');
  const deleted = await uids(pods);
  await sh(`kubectl delete pods --wait=false ${pods} ${options}`);
  await until(`the deletion of ${pods}`, async () => !(await uids('')).some((uid) => deleted.includes(uid)));
}

async function assertNoRestarts(app: string): Promise<void> {
  assert.match(await sh(`kubectl get pods --selector app=${app} -o jsonpath={..restartCount}`), /^[0 ]+$/u);
}

/** Stores a new key, and returns a function that checks that every node has it. */
async function remember(key: string): Promise<() => Promise<void>> {
  await sh(funkctl(`kv put ${key} kept`));
  return async () => {
    for (const pod of [0, 1, 2])
      assert.equal(await sh(funkctl(`kv get --stale ${key}`, `membership-${pod}`)), 'kept\n', `membership-${pod}`);
  };
}

/** Runs the backup job once, and waits for it. */
async function backUp(name: string): Promise<void> {
  await sh(`kubectl create job --from cronjob/membership-backup ${name}
    kubectl wait --for=condition=Complete --timeout=120s job/${name}
    kubectl delete job ${name}`);
}

/** Follows the guide's steps for a recovery, with `commands` as the third step. */
async function repair(survivor: number, commands: string): Promise<void> {
  const others = [0, 1, 2].filter((pod) => pod !== survivor).map((pod) => `data-membership-${pod}`);
  await sh(`${code('membership --replicas 0')}
    kubectl wait --for=delete --timeout=120s pods --selector app=membership
    sed s/data-membership-0/data-membership-${survivor}/ examples/deploy/kubernetes-repair.yaml | kubectl apply -f -
    kubectl wait --for=condition=Ready --timeout=120s pod/membership-repair
    ${code('exec -it membership-repair').replace('-it', '-i')} -e <<'END'\n${commands}\nEND
    kubectl delete pod membership-repair
    kubectl delete pvc ${others.join(' ')}
    kubectl scale statefulset membership --replicas 3`);
  await hasVoters(3);
}

const evict = (pod: string): string =>
  `echo '{ "apiVersion": "policy/v1", "kind": "Eviction", "metadata": { "name": "${pod}" } }' |
    kubectl create --raw "/api/v1/namespaces/$(kubectl config view -o jsonpath={..namespace})/pods/${pod}/eviction" -f -`;

const TLS_MOUNT = { name: 'tls', mountPath: '/tls' };

/** Returns the names in the StatefulSet's `--console-name` arguments, for the current namespace. */
async function serviceNames(): Promise<string[]> {
  const current = await sh('kubectl config view -o jsonpath={..namespace}');
  const manifest = readFileSync('examples/deploy/kubernetes.yaml', 'utf8').replaceAll('$(POD_NAMESPACE)', current);
  return [...manifest.matchAll(/--console-name=(\S+)/gu)].flatMap(([, names = '']) => names.split(','));
}

/** Creates the Secrets, and edits the manifests as the guide's section "Use your own certificates" says. */
async function addTls(): Promise<void> {
  const newKey = '-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -noenc -days 2';
  await sh(`openssl req -x509 ${newKey} -subj /CN=ca -keyout ca.key -out ca.crt
    issue() {
      openssl req -x509 ${newKey} -CA ca.crt -CAkey ca.key -subj /CN=$1 -keyout tls.key -out tls.crt \\
        -addext basicConstraints=CA:FALSE "\${@:2}"
      kubectl create secret generic $1-tls --from-file ca.crt --from-file tls.crt --from-file tls.key
    }
    issue membership -addext extendedKeyUsage=serverAuth,clientAuth \\
      -addext subjectAltName=${(await serviceNames()).map((name) => `DNS:${name}`).join()}
    issue shop -addext extendedKeyUsage=clientAuth
    key=$(podman run --rm --network none --entrypoint '' funknode ${code('funkctl keygen')})
    kubectl create secret generic gossip --from-literal key="$key"`);
  const flags = ['--ca-file=', '--cert-file=', '--key-file='].map(code);
  const variables = ['FUNKCTL_CA', 'FUNKCTL_CERT', 'FUNKCTL_KEY'].map((name, index) => ({
    name: code(name),
    value: flags[index]?.split('=')[1],
  }));
  const gossipKey = { name: code('FUNKNODE_ENCRYPT'), valueFrom: { secretKeyRef: { name: 'gossip', key: 'key' } } };
  for (const file of ['examples/deploy/kubernetes.yaml', 'examples/deploy/kubernetes-production.yaml']) {
    const documents = parseAllDocuments(readFileSync(file, 'utf8'));
    for (const document of documents) {
      const kind = document.get('kind');
      if (kind !== 'StatefulSet' && kind !== 'CronJob') continue;
      const pod = ['spec', ...(kind === 'CronJob' ? ['jobTemplate', 'spec'] : []), 'template', 'spec'];
      const container = [...pod, 'containers', 0];
      const append = (path: readonly unknown[], ...items: readonly unknown[]): void => {
        if (!document.hasIn(path)) document.setIn(path, document.createNode([]));
        for (const item of items) document.addIn(path, item);
      };
      assert.equal(document.getIn([...container, 'env', 0, 'name']), 'FUNKNODE_SECRET');
      document.deleteIn([...container, 'env', 0]);
      append([...pod, 'volumes'], { name: 'tls', secret: { secretName: 'membership-tls' } });
      append([...container, 'volumeMounts'], TLS_MOUNT);
      append([...container, 'env'], ...variables, { name: code('FUNKCTL_SERVER_NAME'), value: 'membership' });
      if (kind === 'CronJob') continue;
      append([...container, 'args'], ...flags);
      append([...container, 'env'], gossipKey);
    }
    writeFileSync(file, documents.map(String).join(''));
  }
}

async function deployVoters(hasTls: boolean): Promise<void> {
  const [createSecret = '', apply = '', status = ''] = guideBlock(GUIDE, 'deploy/kubernetes.yaml').split('\n');
  await (hasTls ? addTls() : sh(createSecret));
  await sh(`${apply}; kubectl apply -f examples/deploy/kubernetes-production.yaml`);
  await hasVoters(3);
  assert.match(await sh(status), /Operational/u);
  if (!hasTls) return;
  const grants = [
    'role add shop',
    'role grant shop readwrite shop/ --prefix',
    'user add shop',
    'user grant shop --role shop',
  ];
  await sh(grants.map((args) => funkctl(args)).join('\n'));
}

await startKubernetes();

for (const variant of ['secret', 'tls']) {
  const voters = namespace(variant, () => deployVoters(variant === 'tls'));

  voters("etcdctl and grpcurl work at the Services' names", async (t) => {
    const [exportFiles = '', etcdctl = '', grpcurl = ''] = guideBlock(GUIDE, 'grpcurl').split('\n');
    const inClient = (command: string): string => `kubectl exec client -- sh -ec 'cd /tmp; ${command}'`;
    const names = await serviceNames();
    const current = await sh('kubectl config view -o jsonpath={..namespace}');
    assert.ok(names.includes(code('membership-client.NAMESPACE').replace('NAMESPACE', current)));
    await buildToolsImage();
    await sh(funkctl('kv put shop/1 by-name'));
    if (variant === 'tls') {
      await sh(funkctl('user grant shop --permission read'));
      t.after(() => sh(funkctl('user revoke shop --permission read')));
    }
    await withClient({ image: 'tools', command: ['sleep', '3600'] }, async () => {
      await sh(inClient(variant === 'tls' ? 'ln -s /tls certs' : exportFiles));
      const at = (name: string, command: string): string => inClient(command.replace('membership-client', name));
      for (const name of names) {
        assert.equal(await sh(at(name, etcdctl)), 'shop/1\nby-name\n', name);
        assert.match(await sh(at(name, grpcurl)), /"membership-\d"/u, name);
      }
      // The tools do verify the name, because they reject the Service's address.
      const address = await sh('kubectl get service membership-client -o jsonpath={.spec.clusterIP}');
      assert.match((await attempt(at(address, grpcurl))).output, /x509: /u);
    });
  });

  voters('a replaced pod warns about its key only if the key was exposed', async () => {
    const securityWarnings = async (): Promise<string[]> => {
      await deletePods('membership-1');
      await hasVoters(3);
      const lines = (await sh('kubectl logs membership-1')).split('\n');
      return lines.filter((line) => line.includes('"level":"warn"') && line.includes('"security"'));
    };
    assert.deepEqual(await securityWarnings(), []);
    if (variant === 'tls') return;
    await sh('kubectl exec membership-1 -- chmod o+r /data/tls/node.pem');
    assert.match((await securityWarnings()).join(), /node\.pem contains secrets.*replace the cluster's certificates/u);
  });

  voters('ten rollouts lose no lock and no write', (t) =>
    losesNothing(t, async () => {
      for (let count = 0; count < ROLLOUTS; count++) {
        await sh(`kubectl ${code('rollout restart')} statefulset membership
          kubectl rollout status statefulset membership`);
        await assertNoRestarts('membership');
      }
      await hasVoters(3);
    }),
  );

  voters('an eviction loses no lock and no write, and a second one must wait', (t) =>
    losesNothing(t, async () => {
      const leader = /^Leader ID: *(\S+)/mu.exec(await sh(funkctl('status')))?.[1] ?? assert.fail('no leader');
      const second = await attempt(`${evict(leader)}\n${evict(`membership-${leader.endsWith('0') ? 1 : 0}`)}`);
      assert.match(second.output, /"Success".*would violate the pod's disruption budget/su);
      await hasVoters(3);
    }),
  );

  voters('scaling to five and back loses no lock and no write', (t) =>
    losesNothing(t, async () => {
      // The second round starts the removed voters with their old volumes.
      for (const count of [5, 3, 5, 3]) {
        await sh(code('membership --replicas 5').replace('5', String(count)));
        await hasVoters(count);
      }
      await sh('kubectl delete pvc data-membership-3 data-membership-4');
    }),
  );

  voters('all pods come back with their data after being deleted', async () => {
    const assertKept = await remember('before-deletion');
    // Restart permits make the pods stop one by one, unless they get no time to wait.
    for (const option of ['', '--grace-period 1']) {
      await deletePods('--selector app=membership', option);
      await hasVoters(3);
      await assertKept();
    }
  });

  voters('a pod whose volume is lost copies the data', async (t) => {
    const assertKept = await remember('before-volume-loss');
    await losesNothing(t, async () => {
      await sh('kubectl delete --wait=false pvc data-membership-1');
      await deletePods('membership-1');
      await hasVoters(3);
    });
    await assertKept();
  });

  voters('the backup job writes a backup that can be restored', async () => {
    const assertKept = await remember('before-backup');
    await backUp('backup');
    await sh(funkctl('kv put after-backup lost'));
    const restore = code('funknode restore /backups/FILE').replace('FILE', '$(ls /backups | grep backup$ | tail -n 1)');
    await repair(0, `${code('recover rejoin')}\n${restore}`);
    await assertKept();
    assert.doesNotMatch(await sh(funkctl("kv list ''")), /after-backup/u);
  });

  voters('a survivor recovers from a lost majority', async () => {
    const assertKept = await remember('before-majority-loss');
    await assertKept();
    await sh('kubectl delete --wait=false pvc data-membership-0 data-membership-1');
    await deletePods('membership-0 membership-1', '--grace-period 1');
    // The new, empty pods must neither restore the quorum nor create a cluster.
    await succeeds(`for pod in 0 1; do ${funkctl('members', 'membership-$pod')} | grep membership-2; done`);
    assert.notEqual((await attempt(funkctl('kv put without-majority x', 'membership-2'))).code, 0);
    await repair(2, `${code('recover inspect')} | grep '^last entry'\n${code('force-new-cluster')}`);
    await assertKept();
  });
}

/** Waits until exactly `count` pods of the application exist, and all are ready. */
const hasReplicas = (count: number): Promise<void> =>
  succeeds(`pods=$(kubectl get pods --selector app=shop --no-headers); echo "$pods"
    test "$(wc -l <<<"$pods") $(grep -c '1/1 *Running' <<<"$pods")" = '${count} ${count}'`);

async function failsNoRequest(t: TestContext, nodes: number, action: () => Promise<void>): Promise<void> {
  const report = await underLoad<HttpReport>(['http-load.ts', 'http://shop'], action);
  t.diagnostic(JSON.stringify({ ...report, failures: report.failures.length }));
  assert.deepEqual({ failures: report.failures, nodes: report.nodes }, { failures: [], nodes });
}

const application = namespace('application', async () => {
  await sh(guideBlock(GUIDE, 'kubernetes-application.yaml'));
});

application('ten rollouts fail no request', (t) =>
  failsNoRequest(t, 3 * (ROLLOUTS + 1), async () => {
    for (let count = 0; count < ROLLOUTS; count++) {
      await sh(`${code('rollout restart deployment')} && kubectl rollout status deployment shop`);
      await assertNoRestarts('shop');
    }
    await hasReplicas(3);
  }),
);

application('scaling to five and back fails no request', (t) =>
  failsNoRequest(t, 7, async () => {
    const scale = async (count: number): Promise<void> => {
      await sh(`${code('shop --replicas 5').replace('5', String(count))} && kubectl rollout status deployment shop`);
      await hasReplicas(count);
    };
    await scale(5);
    await scale(3);
    // Kubernetes removes the newest pods first, which do not vote. This time, two of the three voters stop together.
    await sh(`kubectl annotate $(kubectl get pods --selector app=shop -o name | head -n 2) \\
      controller.kubernetes.io/pod-deletion-cost=-1`);
    await scale(5);
    await scale(3);
  }),
);

application('a new cluster replaces one that has lost its majority', async () => {
  await sh('kubectl delete --grace-period 1 $(kubectl get pods --selector app=shop -o name | head -n 2)');
  await succeeds(`test "$(kubectl get pods --selector app=shop | grep -c '0/1 *Running')" = 3`);
  await sh(`${code('shop --replicas 0')}
    kubectl wait --for=delete --timeout=120s pods --selector app=shop
    kubectl scale deployment shop --replicas 3`);
  await hasReplicas(3);
  await succeeds('curl -fsS "$(kubectl get service shop -o jsonpath={.spec.clusterIP})/users/7"');
});

const sidecar = namespace('sidecar', async () => {
  await buildPythonImage();
  await sh(guideBlock('other-languages.md', 'kubernetes-sidecar.yaml'));
});

sidecar('three rollouts of the Python service fail no request', (t) =>
  failsNoRequest(t, 12, async () => {
    for (let count = 0; count < 3; count++) {
      await sh('kubectl rollout restart deployment shop && kubectl rollout status deployment shop');
      await assertNoRestarts('shop');
    }
    await succeeds('test "$(kubectl get pods --selector app=shop --no-headers | wc -l)" = 3');
    await sh('kubectl exec deployment/shop -c funknode -- funkctl status | grep Operational');
  }),
);
