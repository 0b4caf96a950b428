# Runs three voters on Kubernetes 1.34 or later. Push the image built from examples/deploy/Containerfile to your
# registry, set its name below, and run:
# openssl rand -base64 32 | kubectl create secret generic membership --from-file secret=/dev/stdin
# kubectl apply -f examples/deploy/kubernetes.yaml
apiVersion: v1
kind: Service
metadata:
  name: membership
  labels: { app: membership }
spec:
  clusterIP: None
  # Nodes must be able to find each other through this service before they are ready.
  publishNotReadyAddresses: true
  selector: { app: membership }
  ports:
    - { name: gossip, port: 7946 }
    - { name: gossip-udp, port: 7946, protocol: UDP }
    - { name: raft, port: 7947 }
    - { name: management, port: 7948 }
    - { name: liveness, port: 7949, protocol: UDP }
    - { name: http, port: 7950 }
    - { name: etcd, port: 2379 }
---
# Clients connect here. The address never changes, and leads only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: membership-client
spec:
  selector: { app: membership }
  ports:
    - { name: management, port: 7948 }
    - { name: etcd, port: 2379 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: membership
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: membership } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: membership
spec:
  serviceName: membership
  replicas: 3
  # The first start requires all pods. Updates still replace one pod at a time, each after the previous one is ready.
  podManagementPolicy: Parallel
  # DNS caches the headless Service's addresses for 30 s. With this delay, an update does not replace them all that fast.
  # Kubernetes ignores it for Parallel pods before version 1.34.
  minReadySeconds: 15
  selector: { matchLabels: { app: membership } }
  template:
    metadata:
      labels: { app: membership }
    spec:
      # Handing over shards and leadership takes seconds, and the preStop hook waits up to 30 s for the restart permit.
      terminationGracePeriodSeconds: 75
      automountServiceAccountToken: false
      # The environment variables of service links could be mistaken for settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: membership } }
      containers:
        - name: funknode
          image: funknode
          args:
            - --cluster-name=membership
            - --node-id=$(POD_NAME)
            - --join=membership:7946
            - --bootstrap-expect=3
            - --min-voters=3
            - --deployment=$(REVISION)
            # The nodes' certificates include these names. Replace cluster.local if your cluster has another domain.
            - --console-name=membership-client,membership-client.$(POD_NAMESPACE),membership-client.$(POD_NAMESPACE).svc
            - --console-name=membership-client.$(POD_NAMESPACE).svc.cluster.local
            - --console-name=membership,membership.$(POD_NAMESPACE),membership.$(POD_NAMESPACE).svc
            - --console-name=membership.$(POD_NAMESPACE).svc.cluster.local
          env:
            - name: FUNKNODE_SECRET
              valueFrom: { secretKeyRef: { name: membership, key: secret } }
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # This changes with each update of the StatefulSet, and with each `kubectl rollout restart`.
            - name: REVISION
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['controller-revision-hash']" } }
          ports:
            - { name: http, containerPort: 7950 }
          startupProbe:
            httpGet: { path: /healthz, port: http, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /healthz, port: http, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 3
          lifecycle:
            preStop:
              exec:
                # The permit lets one node stop at a time, while all voters are up. If it is not granted, the node still
                # stops. Its lease is short, because a pod cannot tell whether it is being restarted or scaled away.
                command: [funkctl, restart-permit, acquire, --wait, 30s, --lease, 30s]
          # There is no CPU limit, because a leader that is throttled for 0.7 s loses its own lease.
          # The store's quota follows the memory limit: 170 MiB with 512Mi, and the full 512 MiB with 1Gi. The request
          # equals the limit, because Kubernetes first evicts pods that use more memory than they requested.
          resources:
            requests: { cpu: 100m, memory: 512Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 1Gi } }
