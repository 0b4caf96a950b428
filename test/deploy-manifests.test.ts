/** Checks the Kubernetes manifests without a cluster. The scenarios in test/deploy/ run them. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { parseAllDocuments } from 'yaml';
import { readTracked, trackedPaths } from './tools/source-tree.ts';

interface Container {
  readonly name: string;
  readonly args?: readonly string[];
  readonly env?: readonly { readonly name: string; readonly valueFrom?: unknown }[];
  readonly securityContext?: Readonly<Record<string, unknown>>;
}

interface Pod extends Pick<Container, 'securityContext'> {
  readonly containers: readonly Container[];
  readonly initContainers?: readonly Container[];
  readonly volumes?: readonly object[];
}

interface Resource {
  readonly kind: string;
  readonly metadata: { readonly name: string };
}

const VOTERS = 'examples/deploy/kubernetes.yaml';
const RESTRICTED_VOLUMES = ['configMap', 'downwardAPI', 'emptyDir', 'persistentVolumeClaim', 'projected', 'secret'];

const resourcesIn = (path: string): Resource[] =>
  parseAllDocuments(readTracked(path).text).map((document) => document.toJS() as Resource);

function podsIn(value: unknown): Pod[] {
  if (typeof value !== 'object' || value === null) return [];
  return 'containers' in value ? [value as Pod] : Object.values(value).flatMap(podsIn);
}

it('gives every pod what the restricted Pod Security level requires', () => {
  const paths = trackedPaths().filter((path) => /^examples\/deploy\/kubernetes.*\.yaml$/.test(path));
  for (const path of paths) {
    const pods = podsIn(resourcesIn(path));
    assert.notEqual(pods.length, 0, path);
    assert.doesNotMatch(readTracked(path).text, /\b(?:host(?:Network|PID|IPC|Port)|privileged|sysctls):/, path);
    for (const { securityContext: shared, initContainers = [], containers, volumes = [] } of pods) {
      for (const type of volumes.flatMap(Object.keys))
        assert.ok(type === 'name' || RESTRICTED_VOLUMES.includes(type), `${path}: ${type}`);
      for (const { name, securityContext } of [...initContainers, ...containers]) {
        const required = {
          runAsNonRoot: true,
          seccompProfile: { type: 'RuntimeDefault' },
          allowPrivilegeEscalation: false,
          capabilities: { drop: ['ALL'] },
        };
        const actual = { ...shared, ...securityContext };
        assert.deepEqual(actual, { ...actual, ...required }, `${path}: ${name}`);
      }
    }
  }
  assert.ok(paths.includes(VOTERS));
});

it("puts every DNS name of the voters' Services into their certificates", () => {
  const resources = resourcesIn(VOTERS);
  const { args = [], env = [] } = podsIn(resources)[0]?.containers[0] ?? assert.fail('no container');
  const names = args.flatMap((argument) => /^--console-name=(.*)/.exec(argument)?.[1]?.split(',') ?? []);
  const suffixes = ['', '.$(POD_NAMESPACE)', '.$(POD_NAMESPACE).svc', '.$(POD_NAMESPACE).svc.cluster.local'];
  const services = resources.filter(({ kind }) => kind === 'Service').map(({ metadata }) => metadata.name);
  assert.deepEqual(new Set(names), new Set(services.flatMap((name) => suffixes.map((suffix) => name + suffix))));
  assert.deepEqual(env.find(({ name }) => name === 'POD_NAMESPACE')?.valueFrom, {
    fieldRef: { fieldPath: 'metadata.namespace' },
  });
});

it('requires a Kubernetes version that applies minReadySeconds to Parallel pods', () => {
  assert.match(readTracked(VOTERS).text, /^ {2}minReadySeconds: [1-9]/m);
  for (const path of [VOTERS, 'docs/guides/kubernetes.md']) {
    const minor = /Kubernetes 1\.(\d+) or later/.exec(readTracked(path).text)?.[1];
    assert.ok(Number(minor) >= 34, path);
  }
});
