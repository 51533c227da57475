{{- /* An init container would restore again after a lost volume, and so start a second cluster. */}}
{{- if .Values.restore }}
# The StatefulSet later uses this claim for its first server.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ .Release.Name }}-0
  labels: {{ include "dqlited.labels" . }}
  annotations: { helm.sh/resource-policy: keep }
spec:
  {{- include "dqlited.claimSpec" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-restore
spec:
  backoffLimit: 0
  template:
    spec:
      {{- include "dqlited.podSpec" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: restore
          {{- include "dqlited.container" . | nindent 10 }}
          args:
            - restore
            - --address={{ .Release.Name }}-0.{{ .Release.Name }}.$(POD_NAMESPACE).svc:9001
            {{- range $option, $value := .Values.restore }}
            {{- if not (kindIs "bool" $value) }}
            - {{ printf "--%s=%s" $option (include "dqlited.text" $value) | quote }}
            {{- else if $value }}
            - --{{ $option }}
            {{- end }}
            {{- end }}
            - /var/lib/dqlited
      volumes:
        {{- include "dqlited.volumes" . | nindent 8 }}
        - name: data
          persistentVolumeClaim: { claimName: data-{{ .Release.Name }}-0 }
{{- end }}
