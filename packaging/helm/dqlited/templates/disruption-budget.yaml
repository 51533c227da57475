# Evict at most one server at a time when nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "dqlited.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "dqlited.labels" . }}
