{{/*
The name of the StatefulSet, and the prefix of all other names. The volumes and the servers'
addresses depend on it, so it must never change for an existing release.
*/}}
{{- define "dqlited.fullname" -}}
{{- $isSubchart := contains "/charts/" .Template.BasePath }}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride }}
{{- else if or .Values.nameOverride (and $isSubchart (not (include "dqlited.ownsReleaseName" .))) }}
{{- $name := .Values.nameOverride | default .Chart.Name | lower | replace "_" "-" }}
{{- include "dqlited.shortened" (printf "%s-%s" .Release.Name $name) }}
{{- else }}
{{- .Release.Name }}
{{- end }}
{{- end }}

{{/*
Version 0.6.0 named its objects after the release, even as a subchart. This template is nonempty if
such a StatefulSet exists, and does not belong to another alias of this chart.
*/}}
{{- define "dqlited.ownsReleaseName" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $chart := dig "metadata" "labels" "helm.sh/chart" "" . }}
{{- if or (not $chart) (regexMatch (printf `^%s-\d+\.` $.Chart.Name) $chart) }}
{{- range .spec.template.spec.containers }}{{ if eq .name "dqlited" }}true{{ end }}{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "dqlited.operatorName" -}}
{{ include "dqlited.shortened" (printf "%s-operator" (include "dqlited.fullname" .)) }}
{{- end }}

{{/*
The name of a StatefulSet or a CronJob has at most 52 characters. A hash of the whole name keeps two
longer names apart.
*/}}
{{- define "dqlited.shortened" -}}
{{ if le (len .) 52 }}{{ . }}{{ else }}{{ trunc 43 . | trimSuffix "-" }}-{{ sha256sum . | trunc 8 }}{{ end }}
{{- end }}

{{- define "dqlited.tlsSecret" -}}
{{ .Values.tlsSecret | default (printf "%s-tls" (include "dqlited.fullname" .)) }}
{{- end }}

{{/*
A StatefulSet's selector cannot change, so it is exactly this label. The full name is unique in the
namespace, whereas the chart's name would also match the servers of a release named "dqlited".
*/}}
{{- define "dqlited.selector" -}}
{ app.kubernetes.io/name: {{ include "dqlited.fullname" . | quote }} }
{{- end }}

{{/* Turns a map into labels or annotations, whose values must be strings. */}}
{{- define "dqlited.strings" -}}
{{- $strings := dict }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $strings $key (include "dqlited.text" $value) }}{{ end }}
{{- end }}
{{- toYaml $strings }}
{{- end }}

{{/* Takes the root context, and a map with the user's "labels" and "annotations" or nil. */}}
{{- define "dqlited.metadata" -}}
{{- $root := first . }}
{{- $own := dict "app.kubernetes.io/name" (include "dqlited.fullname" $root) "app.kubernetes.io/instance" $root.Release.Name "app.kubernetes.io/managed-by" $root.Release.Service "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
labels: {{- include "dqlited.strings" (merge $own ((last .).labels | default dict)) | nindent 2 }}
{{- with (last .).annotations }}
annotations: {{- include "dqlited.strings" . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "dqlited.labels" -}}
{{ include "dqlited.metadata" (list . dict) }}
{{- end }}

{{/*
Takes the root context, the value of the name label, and the name of the main container. The chart's
version is no label of the pods, because changing it would restart them.
*/}}
{{- define "dqlited.podMetadata" -}}
{{- $root := first . }}
{{- $labels := dict "app.kubernetes.io/name" (index . 1) "app.kubernetes.io/instance" $root.Release.Name }}
{{- $annotations := dict "kubectl.kubernetes.io/default-container" (last .) -}}
labels: {{- include "dqlited.strings" (merge $labels ($root.Values.podLabels | default dict)) | nindent 2 }}
annotations: {{- include "dqlited.strings" (merge $annotations ($root.Values.podAnnotations | default dict)) | nindent 2 }}
{{- end }}
