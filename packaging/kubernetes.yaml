# A cluster of three servers in Kubernetes. One of them may be gone at any time.
#
# 1. Build the image, push it to your registry, and write its name at "image" below.
# 2. Make a certificate for the servers, and one for you. In another namespace than "default" write its name here:
#
#      dqlited cert init dqlited,dqlited-0.dqlited.default.svc,dqlited-1.dqlited.default.svc,dqlited-2.dqlited.default.svc
#      kubectl create secret generic dqlited-tls --from-file=dqlited-certs/dqlited
#
# 3. Start the servers, and look at them:
#
#      kubectl apply --filename packaging/kubernetes.yaml
#      kubectl exec dqlited-0 -- dqlited status
#
# Programs connect to dqlited:9001. For more servers, raise "replicas".

# Gives each server a name, also before it is ready: servers have to find each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: dqlited
  labels: { app.kubernetes.io/name: dqlited }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: dqlited }
  ports:
    - { name: dqlited, port: 9001 }
---
# When nodes are drained, only one server is away at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dqlited
  labels: { app.kubernetes.io/name: dqlited }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: dqlited }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dqlited
  labels: { app.kubernetes.io/name: dqlited }
spec:
  serviceName: dqlited
  replicas: 3
  # The servers found the cluster together, so none of them waits until another one is ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: dqlited }
  template:
    metadata:
      labels: { app.kubernetes.io/name: dqlited }
    spec:
      affinity:
        # Two servers on one node would be lost together. For a test on one node remove "affinity".
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: dqlited }
      automountServiceAccountToken: false
      # Kubernetes would set variables like DQLITED_PORT.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      # A stopping server hands over leadership and finishes its requests first.
      terminationGracePeriodSeconds: 60
      containers:
        - name: dqlited
          image: dqlited
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: DQLITED_ADDRESS, value: $(POD_NAME).dqlited.$(POD_NAMESPACE).svc:9001 }
            # One name that leads to all servers.
            - { name: DQLITED_CLUSTER, value: dqlited:9001 }
          ports:
            - { name: dqlited, containerPort: 9001 }
          # A server with a large log needs long to start.
          startupProbe:
            httpGet: { path: /livez, port: dqlited, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: dqlited, scheme: HTTPS }
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: dqlited, scheme: HTTPS }
            timeoutSeconds: 5
            periodSeconds: 5
          resources:
            requests: { cpu: 250m, memory: 2Gi }
            # The server sizes its cache and buffers for this limit. Without one it would count on half of the node's memory.
            # With DQLITED_MEMORY_LIMIT at the same value, it also refuses work before the kernel would kill it.
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            readOnlyRootFilesystem: true
          volumeMounts:
            - { name: data, mountPath: /var/lib/dqlited }
            - { name: tls, mountPath: /var/lib/dqlited-tls, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        # `dqlited backup verify` and `dqlited restore --as` write the databases there.
        - { name: tmp, emptyDir: {} }
        - name: tls
          secret: { secretName: dqlited-tls, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
