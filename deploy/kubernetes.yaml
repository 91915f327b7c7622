---
# Source: mini-dynamo/templates/disruption-budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mini-dynamo
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: mini-dynamo }

---
# Source: mini-dynamo/templates/configmap.yaml
# Part of the chart in deploy/helm; docs/operations/kubernetes.md tells how to use it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: mini-dynamo
data:
  # For the backup job. The nodes read the annotation nodes-file in the StatefulSet instead.
  # The ids are the names of the pods.
  nodes.json: |
    {
      "groups": [
        "{}",
        "bull:"
      ],
      "n": 3,
      "nodes": [
        {
          "addr": "mini-dynamo-0.mini-dynamo:9001",
          "id": "mini-dynamo-0"
        },
        {
          "addr": "mini-dynamo-1.mini-dynamo:9001",
          "id": "mini-dynamo-1"
        },
        {
          "addr": "mini-dynamo-2.mini-dynamo:9001",
          "id": "mini-dynamo-2"
        }
      ],
      "partitions": 256
    }

---
# Source: mini-dynamo/templates/backup.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: mini-dynamo-backup
  annotations: { helm.sh/resource-policy: keep }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 50Gi } }

---
# Source: mini-dynamo/templates/services.yaml
# Gives each pod its name in the network. Nodes have to find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: mini-dynamo
  labels: { app.kubernetes.io/name: mini-dynamo, app.kubernetes.io/component: peers }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: mini-dynamo }
  ports: [{ name: node, port: 9001 }]
---
# Source: mini-dynamo/templates/services.yaml
# For HTTP clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: mini-dynamo-clients
  labels: { app.kubernetes.io/name: mini-dynamo }
spec:
  selector: { app.kubernetes.io/name: mini-dynamo }
  ports: [{ name: clients, port: 9001, targetPort: node }]
---
# Source: mini-dynamo/templates/services.yaml
# For Redis clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: mini-dynamo-redis
  labels: { app.kubernetes.io/name: mini-dynamo }
spec:
  selector: { app.kubernetes.io/name: mini-dynamo }
  ports: [{ name: redis, port: 6379, targetPort: node }]
---
# Source: mini-dynamo/templates/services.yaml
# For Sentinel clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: mini-dynamo-sentinel
  labels: { app.kubernetes.io/name: mini-dynamo }
spec:
  selector: { app.kubernetes.io/name: mini-dynamo }
  ports: [{ name: sentinel, port: 26379, targetPort: node }]

---
# Source: mini-dynamo/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: mini-dynamo
  labels: { app.kubernetes.io/name: mini-dynamo }
spec:
  serviceName: mini-dynamo
  replicas: 3
  # A node is ready only once it has a quorum, so pods that start in sequence would never become ready.
  podManagementPolicy: Parallel
  # Pods are updated one at a time, each once the previous pod is ready and the cluster can spare the next (`preStop`).
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: { app.kubernetes.io/name: mini-dynamo }
  template:
    metadata:
      labels: { app.kubernetes.io/name: mini-dynamo }
      annotations:
        # Each pod has its own copy, so changed settings reach only the pods that the rollout has replaced.
        nodes-file: |
          {
            "groups": [
              "{}",
              "bull:"
            ],
            "n": 3,
            "nodes": [
              {
                "addr": "mini-dynamo-0.mini-dynamo:9001",
                "id": "mini-dynamo-0"
              },
              {
                "addr": "mini-dynamo-1.mini-dynamo:9001",
                "id": "mini-dynamo-1"
              },
              {
                "addr": "mini-dynamo-2.mini-dynamo:9001",
                "id": "mini-dynamo-2"
              }
            ],
            "partitions": 256
          }
    spec:
      # How long `preStop` may wait for the others.
      terminationGracePeriodSeconds: 300
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: mini-dynamo
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: mini-dynamo }
      containers:
        - name: mini-dynamo
          image: mini-dynamo
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # Without users and TLS, a node starts only if this is true: every pod that reaches it may then read and delete all data.
            - { name: MINI_DYNAMO_TRUSTED_NETWORK, value: 'false' }
            # A node without users checks host names. It knows the other forms of these names by their suffix.
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: MINI_DYNAMO_SERVICE_NAMES
              value: mini-dynamo-clients.$(POD_NAMESPACE),mini-dynamo-redis.$(POD_NAMESPACE),mini-dynamo.$(POD_NAMESPACE),$(POD_NAME).mini-dynamo,$(POD_NAME).mini-dynamo.$(POD_NAMESPACE)
          # Pods beyond the founders join the cluster.
          command:
            - sh
            - -c
            - |
              if [ "${POD_NAME##*-}" -ge 3 ]; then
                set -- "$@" --addr="$POD_NAME.mini-dynamo:9001" --join=mini-dynamo-0.mini-dynamo:9001
              fi
              exec node bin/mini-dynamo.mjs "$@"
            - sh
          args:
            - serve
            - --id=$(POD_NAME)
            - --config=/etc/mini-dynamo/nodes.json
            - --listen=:9001
            - --data-dir=/data/node
            - --log-format=json
          ports: [{ name: node, containerPort: 9001 }]
          # `/health` is 503 for a full disk, which no restart fixes, and the kernel accepts connections for a frozen process.
          # This document needs no disk, peer or password.
          livenessProbe:
            httpGet: { path: /openapi.json, port: node }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # After a crash a node first reads its log, for minutes if that is long.
          startupProbe:
            tcpSocket: { port: node }
            periodSeconds: 5
            failureThreshold: 240
          # Ready while most keys are available. A plain `/ready` needs all keys, so two lost pods of five would empty the Services.
          readinessProbe:
            httpGet: { path: '/ready?keys=most', port: node }
            # DNS may give the previous pod's address for 30 s, and a proxy then needs two checks. Until then, no other pod may be evicted.
            initialDelaySeconds: 35
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                # Waits until the others can do without this node, unless it has exited. It asks its own pod, so the name in
                # a certificate is not checked. The first pause lets the Services stop sending new connections.
                # Waiting is useless if the quorums need every node, or if the Services are gone, as after an uninstall.
                # A missing name counts only while DNS knows the API server, because a failing DNS may deny every name.
                command:
                  - sh
                  - -c
                  - |
                    sleep 3
                    until node -e '
                      require("http")
                        .get({ host: "127.0.0.1", port: 9001, path: "/spare", rejectUnauthorized: false })
                        .on("response", async (reply) => {
                          if (reply.statusCode === 200 || (await require("stream/consumers").json(reply)).possible === false) process.exit(0);
                          const lookUp = (name) => require("dns/promises").lookup(name).then(() => "found", ({ code }) => code);
                          for (let round = 0; round < 2; round++) {
                            if ((await lookUp("kubernetes.default.svc")) !== "found") process.exit(1);
                            if ((await lookUp("mini-dynamo-clients")) !== "ENOTFOUND") process.exit(1);
                          }
                          process.exit(0);
                        })
                        .on("error", (error) => process.exit(error.code === "ECONNREFUSED" ? 0 : 1))
                    '; do sleep 1; done
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - { name: data, mountPath: /data }
            # The root is read-only, and `import` and `follow` spool snapshots to a temporary file.
            - { name: tmp, mountPath: /tmp }
            - { name: config, mountPath: /etc/mini-dynamo, readOnly: true }
            # Replaces the image's demo file, so that `kubectl exec` needs no `--config`.
            - { name: config, mountPath: /app/nodes.json, subPath: nodes.json, readOnly: true }
      volumes:
        - { name: tmp, emptyDir: {} }
        - name: config
          downwardAPI: { items: [{ path: nodes.json, fieldRef: { fieldPath: "metadata.annotations['nodes-file']" } }] }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }

---
# Source: mini-dynamo/templates/backup.yaml
apiVersion: batch/v1
kind: CronJob
metadata:
  name: mini-dynamo-backup
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 82800
      template:
        metadata:
          labels: { app.kubernetes.io/name: mini-dynamo-backup }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: mini-dynamo
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              env:
                - name: POD_NAME
                  valueFrom: { fieldRef: { fieldPath: metadata.name } }
              args:
                - backup
                - /backups
                - --keep=7
                - --retries=10
                - --config=/etc/mini-dynamo/nodes.json
              resources:
                limits:
                  memory: 1Gi
                requests:
                  cpu: 100m
                  memory: 256Mi
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: config, mountPath: /etc/mini-dynamo, readOnly: true }
                # Replaces the image's demo file, so that `kubectl exec` needs no `--config`.
                - { name: config, mountPath: /app/nodes.json, subPath: nodes.json, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: mini-dynamo-backup }
            - name: config
              configMap: { name: mini-dynamo }
