# Evict at most one server at a time when nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "dqlited.fullname" . }}
  {{- include "dqlited.labels" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "dqlited.selector" . }}
