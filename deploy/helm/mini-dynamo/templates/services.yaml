# Gives each pod its name in the network. Nodes have to find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "mini-dynamo.name" . }}
  labels: { app.kubernetes.io/name: {{ include "mini-dynamo.name" . }}, app.kubernetes.io/component: peers{{ include "mini-dynamo.ownLabel" . }} }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "mini-dynamo.selector" . }}
  ports: [{ name: node, port: 9001 }]
{{- range list (list "clients" "HTTP" 9001) (list "redis" "Redis" 6379) (list "sentinel" "Sentinel" 26379) }}
---
# For {{ index . 1 }} clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "mini-dynamo.name" $ }}-{{ first . }}
  labels: {{ include "mini-dynamo.selector" $ }}
spec:
  selector: {{ include "mini-dynamo.selector" $ }}
  ports: [{ name: {{ first . }}, port: {{ last . }}, targetPort: {{ if and (eq (first .) "sentinel") ($.Values.sentinel).enabled }}sentinel{{ else }}node{{ end }} }]
{{- end }}
