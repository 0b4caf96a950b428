/**
 * Starts a Kubernetes cluster with one host in the sandbox: etcd, the control plane, containerd, a kubelet, kube-proxy
 * and CoreDNS. A registry on loopback mirrors Docker Hub, so that the manifests' image names need no change.
 */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdirSync, openSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { until } from '../support/until.ts';
import { attempt, BASE_IMAGE, PACKAGE, setUpPodman, sh } from './scenario.ts';

const DIRECTORY = '/scratch/kubernetes';
const KUBECONFIG = `${DIRECTORY}/kubeconfig`;
/** The host's address on the pods' bridge. The API server and CoreDNS listen on it. */
const HOST = '10.244.0.1';
const PODS = '10.244.0.0/24';
const SERVICES = '10.96.0.0/16';
const REGISTRY = '127.0.0.1:5000';
const VOLUME_COUNT = 80;
/** The kubelet insists on these values. It gets plain files, so that the machine's own settings stay as they are. */
const KERNEL_SETTINGS = {
  'vm/overcommit_memory': 1,
  'vm/panic_on_oom': 0,
  'kernel/panic': 10,
  'kernel/panic_on_oops': 1,
  'kernel/keys/root_maxkeys': 1_000_000,
  'kernel/keys/root_maxbytes': 25_000_000,
};

/** Starts the cluster, unless it is still running in a sandbox that was kept. */
export async function startKubernetes(): Promise<void> {
  process.env['KUBECONFIG'] = KUBECONFIG;
  if ((await attempt('kubectl get node sandbox')).code === 0) return;
  await prepareHost();
  await startControlPlane();
  await startRegistry();
  startHostServices();
  await sh(`kubectl create -f ${write('volumes.json', volumes())}`);
  await buildImages();
  await succeeds('kubectl wait --for=condition=Ready node/sandbox && kubectl get serviceaccount default');
}

let currentNamespace: string | undefined;

/**
 * Deletes the previous namespace, and creates one that all later `kubectl` commands in this process use. It admits only
 * pods that meet the `restricted` Pod Security level.
 */
export async function useNamespace(name: string): Promise<void> {
  if (currentNamespace !== undefined)
    await sh(`kubectl delete statefulsets,deployments --all
      kubectl delete pods --all --grace-period 1
      kubectl delete namespace --wait=false ${currentNamespace}`);
  currentNamespace = name;
  process.env['KUBECONFIG'] = `${KUBECONFIG}-${name}`;
  await sh(`cp ${KUBECONFIG} "$KUBECONFIG"
    kubectl config set-context --current --namespace ${name}
    kubectl create namespace ${name}
    kubectl label namespace ${name} pod-security.kubernetes.io/enforce=restricted`);
  await succeeds('kubectl get serviceaccount default');
}

/** Repeats a script until it succeeds. */
export function succeeds(script: string, timeoutMs?: number): Promise<void> {
  const check = async (): Promise<true | string> => {
    const { code, output } = await attempt(script);
    return code === 0 || output;
  };
  return until(script, check, timeoutMs);
}

/** Writes a file, as JSON unless `content` is a string, and returns its path. */
function write(name: string, content: unknown): string {
  const path = name.startsWith('/') ? name : `${DIRECTORY}/${name}`;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content));
  return path;
}

/** Starts a program that runs until the sandbox ends. */
function daemon(commandLine: string): void {
  const [program = '', ...args] = commandLine.split(/\s+/u);
  const log = openSync(`/logs/${program}.log`, 'a');
  spawn(program, args, { stdio: ['ignore', log, log], detached: true }).unref();
}

async function prepareHost(): Promise<void> {
  for (const [name, value] of Object.entries(KERNEL_SETTINGS))
    await sh(`mount --bind ${write(`sysctl/${name}`, `${value}\n`)} /proc/sys/${name}`);
  await sh(`ln -s null /dev/kmsg
    ip link add cni0 type bridge
    ip link set cni0 address 02:00:00:00:00:01 up
    ip address add ${HOST}/24 dev cni0
    ip route add ${SERVICES} dev cni0
    sysctl net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1`);
  // The kubelet deletes the logs of a pod with the pod. Hard links keep them.
  await sh('mkdir -p /logs/pods /logs/running /var/log/pods && mount --bind /logs/running /var/log/pods');
  daemon(`sh ${write('keep-logs.sh', 'while sleep 2; do cp -al --update=none /logs/running/. /logs/pods; done')}`);
}

async function startControlPlane(): Promise<void> {
  const token = randomUUID();
  const cluster = { server: `https://${HOST}:6443`, 'certificate-authority': `${DIRECTORY}/apiserver.crt` };
  write(KUBECONFIG, {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'sandbox', cluster }],
    users: [{ name: 'admin', user: { token } }],
    contexts: [{ name: 'sandbox', context: { cluster: 'sandbox', user: 'admin' } }],
    'current-context': 'sandbox',
  });
  const key = `${DIRECTORY}/accounts.key`;
  await sh(`openssl genrsa -out ${key} 2048`);
  daemon(`etcd --data-dir ${DIRECTORY}/etcd --unsafe-no-fsync --log-level warn`);
  daemon(`kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir ${DIRECTORY}
    --bind-address ${HOST} --advertise-address ${HOST} --service-cluster-ip-range ${SERVICES}
    --token-auth-file ${write('tokens.csv', `${token},admin,admin,system:masters\n`)} --authorization-mode RBAC
    --service-account-key-file ${key} --service-account-signing-key-file ${key} --service-account-issuer sandbox
    --kubelet-preferred-address-types InternalIP --enable-priority-and-fairness=false`);
  await succeeds('kubectl get --raw /readyz');
  const common = `--kubeconfig ${KUBECONFIG} --leader-elect=false --secure-port 0`;
  daemon(`kube-controller-manager ${common} --root-ca-file ${DIRECTORY}/apiserver.crt`);
  daemon(`kube-scheduler ${common}`);
}

async function startRegistry(): Promise<void> {
  const config = {
    version: '0.1',
    log: { level: 'warn' },
    storage: { filesystem: { rootdirectory: `${DIRECTORY}/images` } },
    http: { addr: REGISTRY },
  };
  daemon(`docker-registry serve ${write('registry.json', config)}`);
  write('hosts/docker.io/hosts.toml', `server = "http://${REGISTRY}"\n[host."http://${REGISTRY}"]\n`);
  await succeeds(`curl -fsS http://${REGISTRY}/v2/`);
}

function startHostServices(): void {
  const ipam = { type: 'host-local', subnet: PODS, routes: [{ dst: '0.0.0.0/0' }] };
  write('cni/10-bridge.conflist', {
    cniVersion: '1.0.0',
    name: 'pods',
    plugins: [{ type: 'bridge', bridge: 'cni0', isGateway: true, hairpinMode: true, ipam }],
  });
  const containerd = `version = 2
    [plugins."io.containerd.grpc.v1.cri"]
    sandbox_image = "docker.io/library/pause:latest"
    restrict_oom_score_adj = true
    disable_apparmor = true
    cni = { bin_dir = "/usr/lib/cni", conf_dir = "${DIRECTORY}/cni" }
    registry = { config_path = "${DIRECTORY}/hosts" }`;
  daemon(`containerd --log-level warn --config ${write('containerd.toml', containerd)}`);
  const kubelet = {
    apiVersion: 'kubelet.config.k8s.io/v1beta1',
    kind: 'KubeletConfiguration',
    authentication: { anonymous: { enabled: true }, webhook: { enabled: false } },
    authorization: { mode: 'AlwaysAllow' },
    cgroupDriver: 'cgroupfs',
    failCgroupV1: false,
    failSwapOn: false,
    protectKernelDefaults: true,
    oomScoreAdj: 0,
    maxOpenFiles: 20_000,
    clusterDNS: [HOST],
    clusterDomain: 'cluster.local',
    resolvConf: '',
    // The disk is the machine's, and may be nearly full.
    evictionHard: { 'memory.available': '100Mi' },
    imageGCHighThresholdPercent: 100,
    localStorageCapacityIsolation: false,
  };
  daemon(`kubelet --config ${write('kubelet.json', kubelet)} --kubeconfig ${KUBECONFIG} --node-ip ${HOST}`);
  daemon(`kube-proxy --kubeconfig ${KUBECONFIG} --cluster-cidr ${PODS} --conntrack-max-per-core 0 --oom-score-adj 0
    --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0`);
  // The TTL and the cache are kubeadm's. They keep the addresses of deleted pods in use for up to 30 s.
  const corefile = `.:53 {
    bind ${HOST}
    errors
    kubernetes cluster.local in-addr.arpa ip6.arpa {
      kubeconfig ${KUBECONFIG}
      pods insecure
      ttl 30
    }
    cache 30
    loadbalance
  }`;
  daemon(`coredns -conf ${write('Corefile', corefile)}`);
}

/** Returns empty volumes that look like new file systems. None is used twice. */
function volumes(): object {
  const host = { key: 'kubernetes.io/hostname', operator: 'In', values: ['sandbox'] };
  const items = Array.from({ length: VOLUME_COUNT }, (_, index) => {
    const path = `${DIRECTORY}/volumes/${index}`;
    mkdirSync(path, { recursive: true });
    mkdirSync(`${path}/lost+found`, { mode: 0o700 });
    const spec = {
      capacity: { storage: '5Gi' },
      accessModes: ['ReadWriteOnce'],
      local: { path },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [host] }] } },
    };
    return { apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name: `volume-${index}` }, spec };
  });
  return { apiVersion: 'v1', kind: 'List', items };
}

/**
 * Builds the images `pause`, `funknode` and `shop`. The Containerfile gets the tarball instead of compiling a checkout,
 * which the container tests do. `shop` has the example application and the programs that create load.
 */
async function buildImages(): Promise<void> {
  await setUpPodman();
  const pause = 'FROM scratch\nCOPY catatonit /\nUSER 65535\nENTRYPOINT ["/catatonit", "-P"]';
  const shop = `FROM ${BASE_IMAGE}
    WORKDIR /srv
    COPY . .
    RUN echo '{ "type": "module" }' >package.json && npm install ./funknode-*.tgz
    CMD ["node", "application.ts"]`;
  await sh(`cd ${DIRECTORY}
    mkdir pause funknode shop
    cp /usr/bin/catatonit pause/
    cp /input/*.tgz funknode/
    cp /input/*.tgz /checkout/examples/deploy/application.ts /checkout/test/deploy/programs/*.ts shop/
    sed 's|npm ci && npm pack --pack-destination /tmp|cp funknode-*.tgz /tmp|' \\
      ${PACKAGE}/examples/deploy/Containerfile >funknode/Containerfile
    cp ${write('Containerfile.pause', pause)} pause/Containerfile
    cp ${write('Containerfile.shop', shop)} shop/Containerfile
    for name in pause funknode shop; do
      podman build --network host -t $name $name
      podman push --tls-verify=false --compression-level 1 $name ${REGISTRY}/library/$name
    done`);
}

/** Builds the image `tools`, which adds etcdctl and grpcurl to the image `funknode`. */
export async function buildToolsImage(): Promise<void> {
  write('tools/Containerfile', 'FROM funknode\nCOPY etcdctl grpcurl /usr/local/bin/');
  await sh(`cd ${DIRECTORY}/tools
    cp /usr/bin/etcdctl /opt/kubernetes/bin/grpcurl .
    podman build --network host -t tools .
    podman push --tls-verify=false --compression-level 1 tools ${REGISTRY}/library/tools`);
}

/** Builds the image `shop-python` from the tarball, with the `protoc` command at the top of service.py. */
export async function buildPythonImage(): Promise<void> {
  const file = `FROM python-base
    WORKDIR /srv
    COPY . .
    RUN grep '^ *protoc ' examples/service.py | sh -e
    WORKDIR /srv/examples`;
  await sh(`tar -C /roots/python --exclude ./var --exclude ./dev -c . |
      podman import --quiet --change 'ENV PATH=/usr/bin' - python-base
    podman build --network host -t shop-python -f ${write('Containerfile.python', file)} ${PACKAGE}
    podman push --tls-verify=false --compression-level 1 shop-python ${REGISTRY}/library/shop-python`);
}
