{{- $selector := include "mini-dynamo.selector" . }}
{{- $hasSentinel := (.Values.sentinel).enabled }}
{{- $domain := include "mini-dynamo.domain" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "mini-dynamo.name" . }}
  labels: {{ $selector }}
spec:
  serviceName: {{ include "mini-dynamo.name" . }}
  replicas: {{ .Values.replicas }}
  # A node is ready only once it has a quorum, so pods that start in sequence would never become ready.
  podManagementPolicy: Parallel
  # Pods are updated one at a time, each once the previous pod is ready and the cluster can spare the next (`preStop`).
  updateStrategy: { type: RollingUpdate }
  selector:
    matchLabels: {{ $selector }}
  template:
    metadata:
      labels: {{ $selector }}
      annotations:
        # Changed settings restart the pods.
        checksum/nodes-file: {{ include "mini-dynamo.nodesFile" . | sha256sum | trunc 16 | quote }}
    spec:
      # How long `preStop` may wait for the others.
      terminationGracePeriodSeconds: 300
      {{- include "mini-dynamo.pod" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          # A machine with two nodes would take two copies of a key with it.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ $selector }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.zoneSpread }}
          labelSelector:
            matchLabels: {{ $selector }}
      containers:
        - name: mini-dynamo
          {{- include "mini-dynamo.container" . | nindent 10 }}
            {{- if $hasSentinel }}
            - { name: MINI_DYNAMO_SENTINEL_LISTEN, value: ':26379' }
            {{- end }}
          # Pods beyond the founders join the cluster.
          command:
            - sh
            - -c
            - |
              if [ "${POD_NAME##*-}" -ge {{ .Values.founders }} ]; then
                set -- "$@" --addr="$POD_NAME.{{ $domain }}:9001" --join={{ include "mini-dynamo.name" . }}-0.{{ $domain }}:9001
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
          ports: [{ name: node, containerPort: 9001 }{{ if $hasSentinel }}, { name: sentinel, containerPort: 26379 }{{ end }}]
          # `/health` is 503 for a full disk, which no restart fixes, and the kernel accepts connections for a frozen process.
          # This document needs no disk, peer or password.
          livenessProbe:
            httpGet: { path: /openapi.json, port: node{{ if .Values.tls.secretName }}, scheme: HTTPS{{ end }} }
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
            httpGet: { path: '/ready?keys=most', port: node{{ if .Values.tls.secretName }}, scheme: HTTPS{{ end }} }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                # Waits until the others can do without this node, unless it has exited. It asks its own pod, so the name in
                # a certificate is not checked. The first pause lets the Services stop sending new connections.
                command:
                  - sh
                  - -c
                  - |
                    sleep 3
                    until node -e '
                      require("{{ if .Values.tls.secretName }}https{{ else }}http{{ end }}")
                        .get({ host: "127.0.0.1", port: 9001, path: "/spare", rejectUnauthorized: false })
                        .on("response", (reply) => process.exit(reply.statusCode === 200 ? 0 : 1))
                        .on("error", (error) => process.exit(error.code === "ECONNREFUSED" ? 0 : 1))
                    '; do sleep 1; done
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /data }
            # The root is read-only, and `import` and `follow` spool snapshots to a temporary file.
            - { name: tmp, mountPath: /tmp }
            {{- include "mini-dynamo.mounts" . | nindent 12 }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- include "mini-dynamo.volumes" . | nindent 8 }}
        {{- with .Values.tls.secretName }}
        - name: tls
          secret: { secretName: {{ quote . }}, defaultMode: 288 }
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }
