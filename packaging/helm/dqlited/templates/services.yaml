# Gives each server a DNS name even before it is ready, because servers must find each other to
# become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "dqlited.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "dqlited.labels" . }}
  ports:
    - { name: dqlited, port: 9001 }
---
# The address for clients, which leads only to ready servers.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-client
  labels: {{ include "dqlited.labels" . }}
spec:
  selector: {{ include "dqlited.labels" . }}
  ports:
    - { name: dqlited, port: 9001 }
