# A second PostgreSQL, on a claim whose data comes from the demo's backup.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: restored
  namespace: cask-example
spec:
  storageClassName: cask
  accessModes: [ReadWriteOnce]
  dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: backup}
  resources:
    requests:
      storage: 2Gi
---
apiVersion: v1
kind: Pod
metadata:
  name: restored
  namespace: cask-example
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 1
  securityContext: {runAsNonRoot: true, runAsUser: 5432, runAsGroup: 5432, fsGroup: 5432, fsGroupChangePolicy: OnRootMismatch}
  containers:
  - name: postgres
    image: localhost/cask-example-postgres:dev
    imagePullPolicy: IfNotPresent
    env:
    - name: POSTGRES_PASSWORD
      valueFrom: {secretKeyRef: {name: postgres, key: password}}
    readinessProbe:
      exec: {command: [pg_isready, -q, -h, localhost]}
      periodSeconds: 1
      timeoutSeconds: 3
    volumeMounts:
    - {name: data, mountPath: /var/lib/postgresql/data}
    - {name: run, mountPath: /var/run/postgresql}
    - {name: tmp, mountPath: /tmp}
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: restored}}
  - {name: run, emptyDir: {}}
  - {name: tmp, emptyDir: {}}
