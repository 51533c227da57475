{{- with .Values.access }}
# The servers reload this file when it changes.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "dqlited.fullname" $ }}-access
  {{- include "dqlited.labels" $ | nindent 2 }}
data:
  access.yaml: {{ b64enc . | quote }}
{{- end }}
