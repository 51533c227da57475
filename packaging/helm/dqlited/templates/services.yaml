# Gives each server a DNS name even before it is ready, because servers must find each other to
# become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dqlited.fullname" . }}
  {{- include "dqlited.metadata" (list . .Values.headlessService) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "dqlited.selector" . }}
  ports:
    - { name: dqlited, port: 9001 }
---
# The address for clients, which leads only to ready servers.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dqlited.fullname" . }}-client
  {{- include "dqlited.metadata" (list . .Values.service) | nindent 2 }}
spec:
  type: {{ (.Values.service).type | default "ClusterIP" }}
  selector: {{ include "dqlited.selector" . }}
  ports:
    - { name: dqlited, port: 9001 }
