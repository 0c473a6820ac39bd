# Three nodes behind http://ayder:1109. README.md says how to make their Secrets, and how to start them.
apiVersion: v1
kind: Service
metadata:
  name: ayder
spec:
  selector: {app.kubernetes.io/name: ayder}
  ports:
    - {name: http, port: 1109, targetPort: http}
---
apiVersion: v1
kind: Service
metadata:
  name: ayder-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other to get ready
  selector: {app.kubernetes.io/name: ayder}
  ports:
    - {name: http, port: 1109, targetPort: http}
    - {name: raft, port: 7000, targetPort: raft}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ayder
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: ayder}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ayder
spec:
  serviceName: ayder-nodes
  replicas: 3
  podManagementPolicy: Parallel # one node alone never gets ready, so the others must not wait for it
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: ayder}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ayder}
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: ayder}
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
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: DOMAIN, value: ayder-nodes.$(NAMESPACE).svc}
            - {name: AYDER_HA_ENABLED, value: "1"}
            - {name: AYDER_HA_NODE_ID, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - name: AYDER_HA_FOUNDER # only at first, so that a pod with a lost volume starts no second cluster
              valueFrom: {configMapKeyRef: {name: ayder-founder, key: id, optional: true}}
            - name: AYDER_HA_NODES
              value: "ayder-0:ayder-0.$(DOMAIN):7000:50:1109,\
                ayder-1:ayder-1.$(DOMAIN):7000:50:1109,\
                ayder-2:ayder-2.$(DOMAIN):7000:50:1109"
            - {name: AYDER_HA_TLS, value: "1"}
            - {name: AYDER_HA_TLS_CA, value: /etc/ayder/certs/ca.crt}
            - {name: AYDER_HA_TLS_CERT, value: /etc/ayder/certs/$(AYDER_HA_NODE_ID).crt}
            - {name: AYDER_HA_TLS_KEY, value: /etc/ayder/certs/$(AYDER_HA_NODE_ID).key}
          ports:
            - {name: http, containerPort: 1109}
            - {name: raft, containerPort: 7000}
          startupProbe: # nothing answers until the log is recovered
            httpGet: {path: /health, port: http}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe: # not /ready: a restart does not mend a full disk or a missing majority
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
            - {name: certs, mountPath: /etc/ayder/certs, readOnly: true}
      volumes:
        - {name: tokens, secret: {secretName: ayder-tokens}}
        - {name: certs, secret: {secretName: ayder-certs}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
