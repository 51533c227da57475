{{- if not (include "dqlited.restores" .) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "dqlited.fullname" . }}
  {{- include "dqlited.labels" . | nindent 2 }}
spec:
  serviceName: {{ include "dqlited.fullname" . }}
  replicas: {{ include "dqlited.replicas" . }}
  # The servers bootstrap the cluster together, so none may wait for another to become ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "dqlited.selector" . }}
  template:
    metadata:
      {{- include "dqlited.podMetadata" (list . (include "dqlited.fullname" .) "dqlited") | nindent 6 }}
    spec:
      {{- include "dqlited.podSpec" . | nindent 6 }}
      initContainers:
        {{- with include "dqlited.items" (.Values.podSpec).initContainers }}{{ nindent 8 . }}{{ end }}
        # Keeps the server from starting if the ConfigMap lists this pod, so that commands such as
        # `dqlited recover` can use its volume. No probe applies to an init container.
        - name: stopped
          {{- include "dqlited.serverContainer" . | nindent 10 }}
            - name: STOPPED_PODS
              valueFrom:
                configMapKeyRef: { name: {{ include "dqlited.fullname" . }}-stopped, key: pods, optional: true }
          command:
            - sh
            - -c
            - |
              trap 'exit 1' TERM
              IFS=', '
              for pod in $STOPPED_PODS; do
                [ "$pod" = all ] || [ "$pod" = "$POD_NAME" ] || continue
                echo 'To start this server, take it out of the ConfigMap {{ include "dqlited.fullname" . }}-stopped, and delete its pod.'
                while :; do sleep 3600 & wait; done
              done
      containers:
        - name: dqlited
          {{- include "dqlited.serverContainer" . | nindent 10 }}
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
        {{- include "dqlited.serverVolumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "dqlited.claimSpec" . | nindent 8 }}
{{- end }}
