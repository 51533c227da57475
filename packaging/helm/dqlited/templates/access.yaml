{{- with .Values.access }}
# The servers reload this file when it changes.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $.Release.Name }}-access
  labels: {{ include "dqlited.labels" $ }}
data:
  access.yaml: {{ b64enc . | quote }}
{{- end }}
