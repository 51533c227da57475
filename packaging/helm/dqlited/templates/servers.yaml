{{- if not .Values.restore }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "dqlited.labels" . }}
spec:
  serviceName: {{ .Release.Name }}
  replicas: {{ .Values.replicas }}
  # The servers bootstrap the cluster together, so none may wait for another to become ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "dqlited.labels" . }}
  template:
    metadata:
      labels: {{ include "dqlited.labels" . }}
    spec:
      {{- include "dqlited.podSpec" . | nindent 6 }}
      containers:
        - name: dqlited
          {{- include "dqlited.container" . | nindent 10 }}
          ports:
            - { name: dqlited, containerPort: 9001 }
          # A server with a large log can take a long time to start.
          startupProbe:
            httpGet: { path: /livez, port: dqlited, scheme: HTTPS }
            timeoutSeconds: 5
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /livez, port: dqlited, scheme: HTTPS }
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: dqlited, scheme: HTTPS }
            timeoutSeconds: 5
            periodSeconds: 2
      volumes:
        {{- include "dqlited.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "dqlited.claimSpec" . | nindent 8 }}
{{- end }}
