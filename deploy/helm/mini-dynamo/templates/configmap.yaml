# Part of the chart in deploy/helm; docs/operations/kubernetes.md tells how to use it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "mini-dynamo.name" . }}
data:
  # For the backup job. The nodes read the annotation nodes-file in the StatefulSet instead.
  # The ids are the names of the pods.
  nodes.json: |
    {{- include "mini-dynamo.nodesFile" . | nindent 4 }}
