{{- /*
Any value may be null, or missing after `helm upgrade --reuse-values`. The templates therefore read
nested values as (.Values.parent).child, and repeat the defaults that a server cannot do without.
*/}}

{{/* Formats a value for the command line. Without toJson, a large number would get an exponent. */}}
{{- define "dqlited.text" -}}
{{ if kindIs "slice" . }}{{ join "," . }}{{ else if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* Prints the items of a list, which may be empty or null, so that they continue another list. */}}
{{- define "dqlited.items" -}}
{{ with compact (default list .) }}{{ toYaml . }}{{ end }}
{{- end }}

{{- define "dqlited.replicas" -}}
{{ if kindIs "invalid" .Values.replicas }}3{{ else }}{{ int .Values.replicas }}{{ end }}
{{- end }}

{{/* Is nonempty if the release restores an archive instead of running servers. */}}
{{- define "dqlited.restores" -}}
{{ range .Values.restore }}{{ if not (kindIs "invalid" .) }}true{{ end }}{{ end }}
{{- end }}

{{- define "dqlited.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with (.Values.storage).className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ (.Values.storage).size | default "10Gi" }} }
{{- end }}

{{/* The fields that all pods share, merged with "podSpec". */}}
{{- define "dqlited.podSpec" -}}
{{- $given := omit (.Values.podSpec | default dict) "containers" "initContainers" "volumes" -}}
{{ mergeOverwrite (include "dqlited.podDefaults" . | fromYaml) $given | toYaml }}
{{- end }}

{{- define "dqlited.podDefaults" -}}
{{- if .Values.oneServerPerNode }}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{ include "dqlited.selector" . }}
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

{{/* The servers' settings, as a map of strings. */}}
{{- define "dqlited.settings" -}}
{{- $name := include "dqlited.fullname" . }}
{{- $settings := dict "address" (printf "$(POD_NAME).%s.$(POD_NAMESPACE).svc:9001" $name) "cluster" (printf "%s:9001" $name) }}
{{- if eq (include "dqlited.replicas" .) "1" }}{{ $_ := set $settings "voters" 1 }}{{ end }}
{{- if .Values.access }}{{ $_ := set $settings "access" "/etc/dqlited/access.yaml" }}{{ end }}
{{- if (.Values.archive).claim }}{{ $_ := set $settings "backup-to" "/mnt/backup" }}{{ end }}
{{- with (.Values.archive).to }}{{ $_ := set $settings "backup-to" . }}{{ end }}
{{- range $key, $value := .Values.settings }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $settings $key $value }}{{ end }}
{{- end }}
{{- include "dqlited.strings" $settings }}
{{- end }}

{{/*
The fields that all containers share. Takes the root context and a map of settings. The last field
is "env", so that the caller can append variables. Settings are variables, so that the commands
that `kubectl exec` runs share them.
*/}}
{{- define "dqlited.container" -}}
{{- $values := (first .).Values -}}
image: {{ $values.image | default "dqlited" }}
{{- with $values.imagePullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  capabilities: { drop: [ALL] }
  readOnlyRootFilesystem: true
{{- with ($values.archive).credentialsSecret }}
envFrom:
  - secretRef: { name: {{ quote . }} }
{{- end }}
env:
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  - name: POD_NAMESPACE
    valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
  {{- with include "dqlited.items" $values.extraEnv }}{{ nindent 2 . }}{{ end }}
  {{- range $key, $value := last . }}
  {{- $name := printf "DQLITED_%s" ($key | replace "-" "_" | upper) }}
  {{- if not (include "dqlited.inExtraEnv" (list $values $name)) }}
  - { name: {{ $name }}, value: {{ quote $value }} }
  {{- end }}
  {{- end }}
{{- end }}

{{/* Takes the values and a variable's name. Is nonempty if the user's variable replaces the chart's. */}}
{{- define "dqlited.inExtraEnv" -}}
{{ range compact (default list (first .).extraEnv) }}{{ if eq (toString .name) (last $) }}true{{ end }}{{ end }}
{{- end }}

{{/* A container with a server's volumes and settings. Here too, the last field is "env". */}}
{{- define "dqlited.serverContainer" -}}
{{- $settings := include "dqlited.settings" . | fromYaml -}}
resources: {{- toYaml (.Values.resources | default dict) | nindent 2 }}
volumeMounts:
  - { name: data, mountPath: /var/lib/dqlited }
  - { name: tls, mountPath: /var/lib/dqlited-tls, readOnly: true }
  - { name: tmp, mountPath: /tmp }
  {{- if .Values.access }}
  - { name: access, mountPath: /etc/dqlited, readOnly: true }
  {{- end }}
  {{- if (.Values.archive).claim }}
  - { name: archive, mountPath: /mnt/backup }
  {{- end }}
  {{- with include "dqlited.items" .Values.extraVolumeMounts }}{{ nindent 2 . }}{{ end }}
{{ include "dqlited.container" (list . $settings) }}
  {{- if and ((.Values.resources).limits).memory (not (hasKey $settings "memory-limit")) (not (include "dqlited.inExtraEnv" (list .Values "DQLITED_MEMORY_LIMIT"))) }}
  # Makes the server reject work before the kernel would kill it.
  - name: DQLITED_MEMORY_LIMIT
    valueFrom: { resourceFieldRef: { resource: limits.memory } }
  {{- end }}
{{- end }}

{{/* The volumes that all pods share. */}}
{{- define "dqlited.volumes" -}}
# Scratch space for commands such as `dqlited backup verify` and `dqlited undo`.
- { name: tmp, emptyDir: {} }
{{- with (.Values.archive).claim }}
- name: archive
  persistentVolumeClaim: { claimName: {{ quote . }} }
{{- end }}
{{- with include "dqlited.items" .Values.extraVolumes }}{{ nindent 0 . }}{{ end }}
{{- end }}

{{- define "dqlited.serverVolumes" -}}
{{ include "dqlited.volumes" . }}
- name: tls
  secret: { secretName: {{ include "dqlited.tlsSecret" . }}, defaultMode: 0440 }
{{- if .Values.access }}
- name: access
  secret: { secretName: {{ include "dqlited.fullname" . }}-access, defaultMode: 0440 }
{{- end }}
{{- end }}
