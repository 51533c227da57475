{{/* A StatefulSet's selector cannot change, so an existing cluster needs exactly this label. */}}
{{- define "dqlited.labels" -}}
{ app.kubernetes.io/name: {{ .Release.Name }} }
{{- end }}

{{/* Formats a value for the command line. Without toJson, a large number would get an exponent. */}}
{{- define "dqlited.text" -}}
{{ if kindIs "slice" . }}{{ join "," . }}{{ else if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{- define "dqlited.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ .Values.storage.size }} }
{{- end }}

{{/* The fields that the servers' pods share with the pod of a restore, merged with "podSpec". */}}
{{- define "dqlited.podSpec" -}}
{{ mergeOverwrite (include "dqlited.podDefaults" . | fromYaml) .Values.podSpec | toYaml }}
{{- end }}

{{- define "dqlited.podDefaults" -}}
{{- if .Values.oneServerPerNode }}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{ include "dqlited.labels" . }}
{{- end }}
automountServiceAccountToken: false
# Otherwise Kubernetes would set variables such as DQLITED_PORT.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Otherwise every start would walk the whole archive.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
# A stopping server allows itself 55 s to transfer leadership, finish requests and close its files.
terminationGracePeriodSeconds: 60
{{- end }}

{{/* Settings are variables, so that commands such as `kubectl exec ... dqlited undo` share them. */}}
{{- define "dqlited.container" -}}
{{- $name := .Release.Name }}
{{- $settings := dict "address" (printf "$(POD_NAME).%s.$(POD_NAMESPACE).svc:9001" $name) "cluster" (printf "%s:9001" $name) }}
{{- if eq (int .Values.replicas) 1 }}{{ $_ := set $settings "voters" 1 }}{{ end }}
{{- if .Values.access }}{{ $_ := set $settings "access" "/etc/dqlited/access.yaml" }}{{ end }}
{{- if .Values.archive.claim }}{{ $_ := set $settings "backup-to" "/mnt/backup" }}{{ end }}
{{- with .Values.archive.to }}{{ $_ := set $settings "backup-to" . }}{{ end }}
{{- range $key, $value := .Values.settings }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $settings $key $value }}{{ end }}
{{- end -}}
image: {{ .Values.image }}
env:
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  - name: POD_NAMESPACE
    valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
  {{- range $key, $value := $settings }}
  - { name: DQLITED_{{ $key | replace "-" "_" | upper }}, value: {{ include "dqlited.text" $value | quote }} }
  {{- end }}
  {{- if and ((.Values.resources).limits).memory (not (hasKey $settings "memory-limit")) }}
  # Makes the server reject work before the kernel would kill it.
  - name: DQLITED_MEMORY_LIMIT
    valueFrom: { resourceFieldRef: { resource: limits.memory } }
  {{- end }}
{{- with .Values.archive.credentialsSecret }}
envFrom:
  - secretRef: { name: {{ quote . }} }
{{- end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
  readOnlyRootFilesystem: true
volumeMounts:
  - { name: data, mountPath: /var/lib/dqlited }
  - { name: tls, mountPath: /var/lib/dqlited-tls, readOnly: true }
  - { name: tmp, mountPath: /tmp }
  {{- if .Values.access }}
  - { name: access, mountPath: /etc/dqlited, readOnly: true }
  {{- end }}
  {{- if .Values.archive.claim }}
  - { name: archive, mountPath: /mnt/backup }
  {{- end }}
{{- end }}

{{- define "dqlited.volumes" -}}
# Scratch space for `dqlited backup verify` and `dqlited restore --as`.
- { name: tmp, emptyDir: {} }
- name: tls
  secret: { secretName: {{ .Values.tlsSecret | default (printf "%s-tls" .Release.Name) }}, defaultMode: 0440 }
{{- if .Values.access }}
- name: access
  secret: { secretName: {{ .Release.Name }}-access, defaultMode: 0440 }
{{- end }}
{{- with .Values.archive.claim }}
- name: archive
  persistentVolumeClaim: { claimName: {{ quote . }} }
{{- end }}
{{- end }}
