# Runs an application in any language, such as ../service.py, with a node beside it in each pod. It needs Kubernetes
# 1.29 or later. Set the names of both images below, and run:
# openssl rand -base64 32 | kubectl create secret generic shop --from-file secret=/dev/stdin
# kubectl apply -f examples/deploy/kubernetes-sidecar.yaml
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
      # The application drains its connections for 10 s, and has 30 s to release its shards. The node then has 30 s.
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
      # As a sidecar, the node starts before the application, and stops only after the application has exited.
      initContainers:
        - name: funknode
          image: funknode
          restartPolicy: Always
          args:
            - --cluster-name=shop
            - --node-id=$(POD_NAME)
            - --deployment=$(REVISION)
            - --join=shop-nodes:7946
            - --bootstrap-expect=3
            - --voters=3
            - --min-voters=3
            - --wait-for-app
            - --tag=ep.users=$(POD_IP):8080
          env:
            - name: FUNKNODE_SECRET
              valueFrom: { secretKeyRef: { name: shop, key: secret } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: REVISION
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['pod-template-hash']" } }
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
        # Writes the application's certificate before the application starts, and renews it every day.
        - name: certificate
          image: funknode
          restartPolicy: Always
          command:
            - sh
            - -c
            - |
              trap exit TERM
              while true; do
                if funkctl certificate /certificate; then sleep 86400 & else sleep 2 & fi
                wait
              done
          env:
            - name: FUNKNODE_SECRET
              valueFrom: { secretKeyRef: { name: shop, key: secret } }
          startupProbe:
            exec: { command: [test, -s, /certificate/tls.key] }
            periodSeconds: 1
            failureThreshold: 120
          resources:
            requests: { cpu: 10m, memory: 16Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: certificate, mountPath: /certificate }
      containers:
        - name: shop
          image: shop-python
          command: [python3, service.py, "$(POD_IP):8080", "$(POD_IP):7948", /certificate]
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
          ports:
            - { name: web, containerPort: 8080 }
          readinessProbe:
            tcpSocket: { port: web }
            periodSeconds: 2
          # There is no CPU limit, because a throttled application cannot renew its lease.
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: certificate, mountPath: /certificate, readOnly: true }
      volumes:
        - { name: data, emptyDir: {} }
        - { name: certificate, emptyDir: { medium: Memory } }
