apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "mini-dynamo.name" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "mini-dynamo.selector" . }}
