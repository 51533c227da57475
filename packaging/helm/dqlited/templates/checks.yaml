{{- /* Rejects values that the schema allows, but that would not give a working cluster. */}}
{{- $replicas := include "dqlited.replicas" . | int }}
{{- if eq $replicas 2 }}
{{- fail "two servers tolerate no failure: set replicas to 3 or more, or to 1 for development" }}
{{- end }}

{{- /* A server ignores unknown variables, so a mistyped setting would go unnoticed. */}}
{{- range $key, $value := .Values.settings }}
{{- if not (or (kindIs "invalid" $value) (has $key ($.Files.Lines "setting-names.txt"))) }}
{{- fail (printf "there is no setting %q: see docs/reference/configuration.md" $key) }}
{{- end }}
{{- end }}

{{- with .Values.access }}
{{- if not (regexMatch `:\s*["']?server\b` .) }}
{{- fail "access must be the text of an access file, with a line like `server: server` for the servers" }}
{{- end }}
{{- end }}

{{- if (.Values.podSpec).containers }}
{{- fail "podSpec cannot set containers, which the chart defines" }}
{{- end }}

{{- if (.Values.podSpec).volumes }}
{{- fail "podSpec cannot set volumes, which the chart defines: use extraVolumes" }}
{{- end }}

{{- if get (.Values.podLabels | default dict) "app.kubernetes.io/name" }}
{{- fail "podLabels cannot set app.kubernetes.io/name, by which the chart selects its pods" }}
{{- end }}

{{- if and (include "dqlited.restores" .) .Release.IsUpgrade }}
{{- fail "restore works only with `helm install`: upgrade with --values, and without restore" }}
{{- end }}

{{- if and (include "dqlited.restores" .) (gt $replicas 3) }}
{{- fail "restore with 3 replicas, and add more once those run: three empty servers could form a new cluster before they find the restored one" }}
{{- end }}
