{{- /* An init container would restore again after a lost volume, and so start a second cluster. */}}
{{- if include "dqlited.restores" . }}
{{- $name := include "dqlited.fullname" . }}
# The StatefulSet later uses this claim for its first server.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-0
  {{- include "dqlited.labels" . | nindent 2 }}
  annotations: { helm.sh/resource-policy: keep }
spec:
  {{- include "dqlited.claimSpec" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  {{- include "dqlited.labels" . | nindent 2 }}
spec:
  backoffLimit: 0
  template:
    metadata:
      {{- include "dqlited.podMetadata" (list . (printf "%s-restore" $name) "restore") | nindent 6 }}
    spec:
      {{- include "dqlited.podSpec" . | nindent 6 }}
      restartPolicy: Never
      {{- with include "dqlited.items" (.Values.podSpec).initContainers }}
      initContainers: {{- nindent 8 . }}
      {{- end }}
      containers:
        - name: restore
          {{- include "dqlited.serverContainer" . | nindent 10 }}
          args:
            - restore
            - --address={{ $name }}-0.{{ $name }}.$(POD_NAMESPACE).svc:9001
            {{- range $option, $value := .Values.restore }}
            {{- if not (has (kindOf $value) (list "bool" "invalid")) }}
            - {{ printf "--%s=%s" $option (include "dqlited.text" $value) | quote }}
            {{- else if $value }}
            - --{{ $option }}
            {{- end }}
            {{- end }}
            - /var/lib/dqlited
      volumes:
        {{- include "dqlited.serverVolumes" . | nindent 8 }}
        - name: data
          persistentVolumeClaim: { claimName: data-{{ $name }}-0 }
{{- end }}
