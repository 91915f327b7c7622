# Part of the chart in deploy/helm; docs/operations/kubernetes.md tells how to use it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "mini-dynamo.name" . }}
data:
  # The ids are the names of the pods.
  nodes.json: |
    {{- include "mini-dynamo.nodesFile" . | nindent 4 }}
