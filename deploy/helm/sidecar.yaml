# An application with its own read replica, next to the release `writ` in the namespace `writ`.
# Replace the container `shop`. Match the image, region, seeds and Secret to the chart's values.
apiVersion: apps/v1
kind: Deployment
metadata: {name: shop}
spec:
  selector:
    matchLabels: {app: shop}
  template:
    metadata:
      labels: {app: shop}
    spec:
      # Service links would add WRIT_* variables, which Writ uses for settings.
      enableServiceLinks: false
      # The replica needs up to 40 s after the application has stopped.
      terminationGracePeriodSeconds: 70
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: shop
          image: localhost/shop:1
          env: [{name: CHECK_URL, value: "http://127.0.0.1:7400/v1/check"}]
          ports: [{name: http, containerPort: 8080}]
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      initContainers:
        - name: writ
          image: localhost/writ:0.5.0
          # This makes it a sidecar: it starts before the application, and stops after it.
          restartPolicy: Always
          env:
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: WRIT_NODE_ROLE, value: replica}
            - {name: WRIT_NODE_REGION, value: local}
            - {name: WRIT_LISTEN_AWS, value: "127.0.0.1:7400"}
            - {name: WRIT_ADVERTISE_GRPC, value: "$(POD_IP):7401"}
            - name: WRIT_BOOTSTRAP_SEEDS
              value: "writ-writer-0.writ-peers.writ.svc.cluster.local:7401,\
                writ-writer-1.writ-peers.writ.svc.cluster.local:7401,\
                writ-writer-2.writ-peers.writ.svc.cluster.local:7401"
            - {name: WRIT_BOOTSTRAP_SECRET_FILE, value: /etc/writ/bootstrap/secret}
            - {name: WRIT_CLUSTER_LEAVE_ON_STOP, value: "true"}
            # 1 GiB. Keep the request for ephemeral-storage above it.
            - {name: WRIT_AUDIT_BYTES_MAX, value: "1073741824"}
          # The application starts when the replica has caught up.
          startupProbe:
            httpGet: {path: /readyz, port: 7402}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 300
          # The pod gets no traffic while its replica refuses checks.
          readinessProbe:
            httpGet: {path: /readyz, port: 7402}
            periodSeconds: 1
            timeoutSeconds: 3
          livenessProbe:
            httpGet: {path: /livez, port: 7402}
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: {cpu: 100m, memory: 1Gi, ephemeral-storage: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: writ-data, mountPath: /var/lib/writ}
            - {name: writ-bootstrap, mountPath: /etc/writ/bootstrap, readOnly: true}
      volumes:
        - {name: writ-data, emptyDir: {}}
        - {name: writ-bootstrap, secret: {secretName: writ-bootstrap, defaultMode: 0440}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: shop}
spec:
  podSelector:
    matchLabels: {app: shop}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: http}]
    # The writers connect to the replica. It cannot join without this rule.
    - ports: [{port: 7401}]
      from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: writ}
          podSelector:
            matchLabels: {app.kubernetes.io/name: writ}
