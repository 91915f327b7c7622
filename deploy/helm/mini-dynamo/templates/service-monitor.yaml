{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "mini-dynamo.name" . }}
  labels: {{ toJson .Values.serviceMonitor.labels }}
spec:
  # The headless service, which also has the pods that are not ready.
  selector:
    matchLabels: { app.kubernetes.io/name: {{ include "mini-dynamo.name" . }}, app.kubernetes.io/component: peers{{ include "mini-dynamo.ownLabel" . }} }
  endpoints:
    - port: node
      path: /metrics
      {{- with .Values.tls.secretName }}
      scheme: https
      tlsConfig:
        ca: { secret: { name: {{ quote . }}, key: ca.crt } }
        # Prometheus connects to the address of a pod, which is in no certificate.
        serverName: {{ include "mini-dynamo.name" $ }}-clients
      {{- end }}
      {{- with .Values.users.secretName }}
      authorization:
        credentials: { name: {{ quote . }}, key: monitor.token }
      {{- end }}
{{- end }}
