# One node at http://ayder:1109. README.md says how to make its Secret.
apiVersion: v1
kind: Service
metadata:
  name: ayder
spec:
  selector: {app.kubernetes.io/name: ayder}
  ports:
    - {name: http, port: 1109, targetPort: http}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ayder
spec:
  serviceName: ayder
  replicas: 1 # more would be separate servers; see cluster.yaml
  selector:
    matchLabels: {app.kubernetes.io/name: ayder}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ayder}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault} # without io_uring; ../seccomp.json allows it
      containers:
        - name: ayder
          image: ayder
          imagePullPolicy: IfNotPresent
          args: [serve]
          env:
            - {name: AYDER_LISTEN, value: ":1109"}
            - {name: AYDER_DATA_DIR, value: /data}
            - {name: AYDER_BEARER_TOKENS_FILE, value: /etc/ayder/tokens/tokens}
          ports:
            - {name: http, containerPort: 1109}
          startupProbe: # nothing answers until the log is recovered
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe: # not /ready: a restart does not mend a full disk
            httpGet: {path: /health, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe: # on a full disk, consumers and deletions must still get through
            httpGet: {path: "/ready?ignore_full_disk=1", port: http}
            periodSeconds: 2
          resources: # the server sizes itself by the limit
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts: # without subPath, which would hide changes to a Secret
            - {name: data, mountPath: /data}
            - {name: tokens, mountPath: /etc/ayder/tokens, readOnly: true}
      volumes:
        - {name: tokens, secret: {secretName: ayder-tokens}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
