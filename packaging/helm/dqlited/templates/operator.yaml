{{- $name := include "dqlited.operatorName" . }}
{{- $settings := dict "servers" (printf "%s:9001" (include "dqlited.fullname" .)) "tls-dir" "/var/lib/dqlited-operator" }}
{{- range $key, $value := include "dqlited.settings" . | fromYaml }}
{{- if hasPrefix "backup-" $key }}{{ $_ := set $settings $key $value }}{{ end }}
{{- end }}
{{- $keyFile := get $settings "backup-key-file" }}
{{- $keyIsInTlsSecret := hasPrefix "/var/lib/dqlited-tls/" $keyFile }}
{{- /* The rules that keep servers apart would leave no node for this pod. */}}
{{- $podSpec := omit (include "dqlited.podSpec" . | fromYaml) "topologySpreadConstraints" "restartPolicy" }}
{{- with $podSpec.affinity }}{{ $_ := unset . "podAntiAffinity" }}{{ end }}
{{- if not $podSpec.affinity }}{{ $_ := unset $podSpec "affinity" }}{{ end -}}
# This CronJob never runs by itself. It is the template for `kubectl create job --from`, which starts
# a pod with an administrator's certificate and the archive, for commands such as `dqlited undo`.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  {{- include "dqlited.labels" . | nindent 2 }}
spec:
  suspend: true
  schedule: "@yearly"
  jobTemplate:
    spec:
      backoffLimit: 0
      # A forgotten pod disappears after a day.
      activeDeadlineSeconds: 86400
      ttlSecondsAfterFinished: 0
      template:
        metadata:
          {{- include "dqlited.podMetadata" (list . $name "operator") | nindent 10 }}
        spec:
          {{- toYaml $podSpec | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: operator
              {{- include "dqlited.container" (list . $settings) | nindent 14 }}
              command: [sh, -c, "trap exit TERM; while :; do sleep 3600 & wait; done"]
              workingDir: /tmp
              resources: {{- toYaml ((.Values.operator).resources | default .Values.resources | default dict) | nindent 16 }}
              volumeMounts:
                - { name: operator, mountPath: /var/lib/dqlited-operator, readOnly: true }
                - { name: tmp, mountPath: /tmp }
                {{- if (.Values.archive).claim }}
                - { name: archive, mountPath: /mnt/backup, readOnly: true }
                {{- end }}
                {{- if $keyIsInTlsSecret }}
                - { name: tls, mountPath: /var/lib/dqlited-tls, readOnly: true }
                {{- end }}
                {{- with include "dqlited.items" .Values.extraVolumeMounts }}{{ nindent 16 . }}{{ end }}
          volumes:
            {{- include "dqlited.volumes" . | nindent 12 }}
            - name: operator
              secret: { secretName: {{ (.Values.operator).tlsSecret | default $name }}, defaultMode: 0440 }
            {{- if $keyIsInTlsSecret }}
            # The pod gets the archive's key, but not the servers' private key.
            - name: tls
              secret:
                secretName: {{ include "dqlited.tlsSecret" . }}
                defaultMode: 0440
                items: [{ key: {{ base $keyFile | quote }}, path: {{ base $keyFile | quote }} }]
            {{- end }}
