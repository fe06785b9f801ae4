# Restores a backup to the first writer's volume, before `helm install writ`. See writ/README.md.
# Replace BACKUP_FILE. Match the image, region, storage and Secret to the chart's values.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data-writ-writer-0}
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
          image: localhost/writ:0.4.0
          args:
            - backup
            - restore
            - /backups/BACKUP_FILE
            - --data-dir=/var/lib/writ/data
            - --kek-file=/etc/writ/kek
            - --region=local
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/writ}
            - {name: backups, mountPath: /backups, readOnly: true}
            - {name: kek, mountPath: /etc/writ, readOnly: true}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-writ-writer-0}}
        - {name: backups, persistentVolumeClaim: {claimName: writ-backups}}
        - {name: kek, secret: {secretName: own-kek}}
