# Restores the first writer's volume, before `helm install writ`. See writ/README.md.
# Match the image, regions, storage, Secrets and claim to the chart's values. Then choose a source:
#
#   An archive in a bucket  Uncomment the "bucket" lines, delete the "claim" lines, and replace ARCHIVE_URL.
#   An archive on a claim   Replace the file's path with --archive=/backups.
#   A backup file           Replace BACKUP_FILE.
#
# If no pod of the old cluster runs anywhere, add --old-nodes-stopped. Otherwise waits for all nodes fail
# until you run `writ node confirm-old-stopped`.
# With archive.caKey, add --archive-ca-file=/etc/archive/KEY.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-writ-writer-0
  # The other writers' claims get these labels from the StatefulSet.
  labels:
    app.kubernetes.io/name: writ
    app.kubernetes.io/instance: writ
    app.kubernetes.io/component: writer
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 20Gi}
---
apiVersion: batch/v1
kind: Job
metadata: {name: writ-restore}
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: restore
          image: localhost/writ:0.5.0
          args:
            - backup
            - restore
            - /backups/BACKUP_FILE  # claim
            # - --archive=ARCHIVE_URL  # bucket
            # - --archive-credentials-file=/etc/archive/credentials  # bucket
            # - --archive-region=us-east-1  # bucket
            - --data-dir=/var/lib/writ/data
            - --kek-file=/etc/writ/kek
            - --region=local
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/writ}
            - {name: backups, mountPath: /backups, readOnly: true}  # claim
            # - {name: archive, mountPath: /etc/archive, readOnly: true}  # bucket
            - {name: kek, mountPath: /etc/writ, readOnly: true}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-writ-writer-0}}
        - {name: backups, persistentVolumeClaim: {claimName: writ-backups}}  # claim
        # - {name: archive, secret: {secretName: archive-credentials}}  # bucket
        - {name: kek, secret: {secretName: own-kek}}
