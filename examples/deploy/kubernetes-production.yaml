# Adds a firewall and nightly backups to kubernetes.yaml. Set the image name and Prometheus's namespace first.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: membership
spec:
  podSelector: { matchLabels: { app: membership } }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: { matchLabels: { app: membership } }
    - from:
        - podSelector: { matchLabels: { membership-client: "true" } }
      ports: [{ port: 7948 }, { port: 2379 }]
    - from:
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
      ports: [{ port: 7950 }]
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: membership-backups
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 5Gi } }
---
# The backup has its own pod, because it could exceed a node's memory limit.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: membership-backup
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          labels: { membership-client: "true" }
        spec:
          restartPolicy: OnFailure
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65534
            runAsGroup: 65534
            fsGroup: 65534
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: funknode
              command: [sh, -euc]
              args:
                - |
                  file=/backups/$(date +%F-%H%M%S).backup
                  funkctl --endpoint membership:7948 backup "$file"
                  find /backups -maxdepth 1 -name '*.backup' -mtime +7 -delete
              env:
                - name: FUNKNODE_SECRET
                  valueFrom: { secretKeyRef: { name: membership, key: secret } }
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: backups, mountPath: /backups }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: membership-backups }
