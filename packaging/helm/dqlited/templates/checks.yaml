{{- /* Rejects values that the schema allows, but that would not give a working cluster. */}}
{{- if eq (int .Values.replicas) 2 }}
{{- fail "two servers tolerate no failure: set replicas to 3 or more, or to 1 for development" }}
{{- end }}

{{- /* A server ignores unknown variables, so a mistyped setting would go unnoticed. */}}
{{- range $key, $_ := .Values.settings }}
{{- if not (has $key ($.Files.Lines "setting-names.txt")) }}
{{- fail (printf "there is no setting %q: see docs/reference/configuration.md" $key) }}
{{- end }}
{{- end }}

{{- with .Values.access }}
{{- if not (regexMatch `:\s*["']?server\b` .) }}
{{- fail "access must be the text of an access file, with a line like `server: server` for the servers" }}
{{- end }}
{{- end }}

{{- range list "containers" "volumes" }}
{{- if hasKey (default dict $.Values.podSpec) . }}
{{- fail (printf "podSpec cannot set %s, which the chart defines" .) }}
{{- end }}
{{- end }}

{{- if and .Values.restore .Release.IsUpgrade }}
{{- fail "restore works only with `helm install`: upgrade with --values, and without restore" }}
{{- end }}

{{- if and .Values.restore (gt (int .Values.replicas) 3) }}
{{- fail "restore with 3 replicas, and add more once those run: three empty servers could form a new cluster before they find the restored one" }}
{{- end }}
