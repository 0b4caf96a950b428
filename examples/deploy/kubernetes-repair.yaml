# A pod for offline commands, such as a restore. Scale the StatefulSet to zero first, and set the image name and the
# claim of the node to repair.
apiVersion: v1
kind: Pod
metadata:
  name: membership-repair
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65534
    runAsGroup: 65534
    fsGroup: 65534
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: repair
      image: funknode
      command: [sleep, "86400"]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: data, mountPath: /data }
        - { name: backups, mountPath: /backups }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-membership-0 }
    - name: backups
      persistentVolumeClaim: { claimName: membership-backups }
