{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "dqlited.fullname" . }}
  {{- include "dqlited.labels" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ include "dqlited.selector" . }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - { port: 9001 }
      from:
        - podSelector:
            matchLabels: {{ include "dqlited.selector" . }}
        - podSelector:
            matchLabels: { app.kubernetes.io/name: {{ include "dqlited.operatorName" . }} }
        {{- if kindIs "invalid" .Values.networkPolicy.from }}
        - podSelector: {}
        {{- end }}
        {{- with include "dqlited.items" .Values.networkPolicy.from }}{{ nindent 8 . }}{{ end }}
{{- end }}
