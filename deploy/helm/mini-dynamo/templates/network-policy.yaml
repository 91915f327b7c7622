{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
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
            matchLabels: { app.kubernetes.io/name: {{ .Release.Name }}-backup }
        {{- range .Values.networkPolicy.clients }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
