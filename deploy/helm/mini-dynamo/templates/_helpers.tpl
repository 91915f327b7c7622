{{/* Selects the pods of the nodes. The selector of a StatefulSet can never change. */}}
{{- define "mini-dynamo.selector" -}}
{ app.kubernetes.io/name: {{ .Release.Name }} }
{{- end }}

{{/* What follows the name of a pod in its address. */}}
{{- define "mini-dynamo.domain" -}}
{{ .Release.Name }}{{ if .Values.qualifiedAddresses }}.{{ .Release.Namespace }}.svc{{ end }}
{{- end }}

{{/* nodes.json. It lists the founders only, so that it stays the same when pods are added. */}}
{{- define "mini-dynamo.nodesFile" -}}
{{- if lt (int .Values.replicas) (int .Values.founders) }}
{{- fail "replicas must not be less than founders" }}
{{- end }}
{{- if lt (int .Values.founders) (int (default 3 .Values.settings.n)) }}
{{- fail "founders must not be less than settings.n" }}
{{- end }}
{{- $nodes := list }}
{{- range $ordinal := until (int .Values.founders) }}
{{- $id := printf "%s-%d" $.Release.Name $ordinal }}
{{- $nodes = append $nodes (dict "id" $id "addr" (printf "%s.%s:9001" $id (include "mini-dynamo.domain" $))) }}
{{- end }}
{{- $file := set (deepCopy .Values.settings) "nodes" $nodes }}
{{- with .Values.tls }}
{{- if .secretName }}
{{- $folder := "/etc/mini-dynamo-tls/" }}
{{- $tls := dict "ca" (print $folder "ca.crt") "cert" (print $folder .cert) "key" (print $folder .key) }}
{{- $_ := set $file "tls" (merge $tls (default dict $file.tls)) }}
{{- $_ := set $file "peerTls" (merge (pick $tls "ca" "cert" "key") (default dict $file.peerTls)) }}
{{- end }}
{{- end }}
{{- if .Values.users.secretName }}
{{- $_ := set $file "users" "/etc/mini-dynamo-users/users.json" }}
{{- end }}
{{- toPrettyJson $file }}
{{- end }}

{{/* What the pods of nodes and of backups have in common. */}}
{{- define "mini-dynamo.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{- define "mini-dynamo.container" -}}
image: {{ .Values.image }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
env:
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  {{- with .Values.users.secretName }}
  # The admin for joining, backups and `kubectl exec`.
  - name: MINI_DYNAMO_USER
    valueFrom: { secretKeyRef: { name: {{ quote . }}, key: MINI_DYNAMO_USER } }
  {{- end }}
{{- end }}

{{/* Whole folders are mounted, so that running nodes see renewed certificates and changed users. */}}
{{- define "mini-dynamo.mounts" -}}
- { name: config, mountPath: /etc/mini-dynamo, readOnly: true }
{{- if .Values.tls.secretName }}
- { name: tls, mountPath: /etc/mini-dynamo-tls, readOnly: true }
{{- end }}
{{- if .Values.users.secretName }}
- { name: users, mountPath: /etc/mini-dynamo-users, readOnly: true }
{{- end }}
{{- end }}

{{/* All volumes but that of TLS, of which a backup needs less. */}}
{{- define "mini-dynamo.volumes" -}}
- name: config
  configMap: { name: {{ .Release.Name }} }
{{- with .Values.users.secretName }}
- name: users
  secret: { secretName: {{ quote . }}, defaultMode: 288, items: [{ key: users.json, path: users.json }] }
{{- end }}
{{- end }}
