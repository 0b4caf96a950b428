# Runs an application that embeds a node, such as application.ts. Set the name of its image below, and run:
# openssl rand -base64 32 | kubectl create secret generic shop --from-file secret=/dev/stdin
# kubectl apply -f examples/deploy/kubernetes-application.yaml
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports:
    - { name: web, port: 80, targetPort: web }
---
apiVersion: v1
kind: Service
metadata:
  name: shop-nodes
spec:
  clusterIP: None
  # Nodes must be able to find each other through this service before they are ready.
  publishNotReadyAddresses: true
  selector: { app: shop }
  ports:
    - { name: gossip, port: 7946 }
    - { name: http, port: 7950 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: shop } }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  # Three pods vote, so never run fewer.
  replicas: 3
  # Each new pod starts before an old one stops, and takes over its shards and its vote.
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  # Kubernetes does not wait for a terminating pod. This delay keeps the old pods from stopping together.
  minReadySeconds: 5
  selector: { matchLabels: { app: shop } }
  template:
    metadata:
      labels: { app: shop }
    spec:
      # The application drains its connections for 10 s, and a node can take 30 s plus the time of `onRelease` to stop.
      terminationGracePeriodSeconds: 75
      automountServiceAccountToken: false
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
          labelSelector: { matchLabels: { app: shop } }
      containers:
        - name: shop
          image: shop
          env:
            - name: FUNKNODE_SECRET
              valueFrom: { secretKeyRef: { name: shop, key: secret } }
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: REVISION
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['pod-template-hash']" } }
          ports:
            - { name: web, containerPort: 8080 }
            - { name: http, containerPort: 7950 }
          # The node responds from its own thread, so point the liveness probe at your server if that can hang.
          startupProbe:
            tcpSocket: { port: web }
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
          # There is no CPU limit, because a leader that is throttled for 0.7 s loses its own lease.
          resources:
            requests: { cpu: 100m, memory: 512Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
      volumes:
        - { name: data, emptyDir: {} }
