{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "mini-dynamo.name" . }}
spec:
  podSelector:
    matchLabels: {{ include "mini-dynamo.selector" . }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 9001, protocol: TCP }{{ if (.Values.sentinel).enabled }}, { port: 26379, protocol: TCP }{{ end }}]
      from:
        - podSelector:
            matchLabels: {{ include "mini-dynamo.selector" . }}
        - podSelector:
            matchLabels: {{ include "mini-dynamo.backupSelector" . }}
        {{- range .Values.networkPolicy.clients }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
