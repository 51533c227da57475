# A three-server cluster for Kubernetes, which tolerates the loss of any one server.
# Generated from packaging/helm/dqlited by `npm run manifest`.
#
# 1. Build the image, push it to your registry, and set "image" below to its name. To test on a
#    single node, also remove "affinity".
# 2. Create certificates for the servers and for yourself. Replace "default" with your namespace:
#
#      dqlited cert init 'dqlited,*.dqlited.default.svc,dqlited-client,dqlited-client.default,dqlited-client.default.svc,dqlited-client.default.svc.cluster.local,localhost'
#      kubectl create secret generic dqlited-tls --from-file=dqlited-certs/dqlited
#
# 3. Start the servers and check their status:
#
#      kubectl apply --filename packaging/kubernetes.yaml
#      kubectl rollout status statefulset/dqlited
#      kubectl exec dqlited-0 -- dqlited status
#
# Clients connect to dqlited-client:9001. To add servers, increase "replicas". Before you decrease
# it, read docs/operations/kubernetes.md. If something goes wrong, read kubernetes-runbooks.md there.

# Evict at most one server at a time when nodes are drained.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dqlited
  labels:
    app.kubernetes.io/instance: dqlited
    app.kubernetes.io/name: dqlited
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: "dqlited" }
---
# Gives each server a DNS name even before it is ready, because servers must find each other to
# become ready.
apiVersion: v1
kind: Service
metadata:
  name: dqlited
  labels:
    app.kubernetes.io/instance: dqlited
    app.kubernetes.io/name: dqlited
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: "dqlited" }
  ports:
    - { name: dqlited, port: 9001 }
---
# The address for clients, which leads only to ready servers.
apiVersion: v1
kind: Service
metadata:
  name: dqlited-client
  labels:
    app.kubernetes.io/instance: dqlited
    app.kubernetes.io/name: dqlited
spec:
  type: ClusterIP
  selector: { app.kubernetes.io/name: "dqlited" }
  ports:
    - { name: dqlited, port: 9001 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dqlited
  labels:
    app.kubernetes.io/instance: dqlited
    app.kubernetes.io/name: dqlited
spec:
  serviceName: dqlited
  replicas: 3
  # The servers bootstrap the cluster together, so none may wait for another to become ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: "dqlited" }
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: dqlited
        app.kubernetes.io/name: dqlited
      annotations:
        kubectl.kubernetes.io/default-container: dqlited
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: dqlited
            topologyKey: kubernetes.io/hostname
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 60
      initContainers:
        # Keeps the server from starting if the ConfigMap lists this pod, so that commands such as
        # `dqlited recover` can use its volume. No probe applies to an init container.
        - name: stopped
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 2Gi
          volumeMounts:
            - { name: data, mountPath: /var/lib/dqlited }
            - { name: tls, mountPath: /var/lib/dqlited-tls, readOnly: true }
            - { name: tmp, mountPath: /tmp }
          image: dqlited
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            readOnlyRootFilesystem: true
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: DQLITED_ADDRESS, value: "$(POD_NAME).dqlited.$(POD_NAMESPACE).svc:9001" }
            - { name: DQLITED_CLUSTER, value: "dqlited:9001" }
            # Makes the server reject work before the kernel would kill it.
            - name: DQLITED_MEMORY_LIMIT
              valueFrom: { resourceFieldRef: { resource: limits.memory } }
            - name: STOPPED_PODS
              valueFrom:
                configMapKeyRef: { name: dqlited-stopped, key: pods, optional: true }
          command:
            - sh
            - -c
            - |
              trap 'exit 1' TERM
              IFS=', '
              for pod in $STOPPED_PODS; do
                [ "$pod" = all ] || [ "$pod" = "$POD_NAME" ] || continue
                echo 'To start this server, take it out of the ConfigMap dqlited-stopped, and delete its pod.'
                while :; do sleep 3600 & wait; done
              done
      containers:
        - name: dqlited
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 2Gi
          volumeMounts:
            - { name: data, mountPath: /var/lib/dqlited }
            - { name: tls, mountPath: /var/lib/dqlited-tls, readOnly: true }
            - { name: tmp, mountPath: /tmp }
          image: dqlited
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            readOnlyRootFilesystem: true
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - { name: DQLITED_ADDRESS, value: "$(POD_NAME).dqlited.$(POD_NAMESPACE).svc:9001" }
            - { name: DQLITED_CLUSTER, value: "dqlited:9001" }
            # Makes the server reject work before the kernel would kill it.
            - name: DQLITED_MEMORY_LIMIT
              valueFrom: { resourceFieldRef: { resource: limits.memory } }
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
        # Scratch space for commands such as `dqlited backup verify` and `dqlited undo`.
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
---
# This CronJob never runs by itself. It is the template for `kubectl create job --from`, which starts
# a pod with an administrator's certificate and the archive, for commands such as `dqlited undo`.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: dqlited-operator
  labels:
    app.kubernetes.io/instance: dqlited
    app.kubernetes.io/name: dqlited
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
          labels:
            app.kubernetes.io/instance: dqlited
            app.kubernetes.io/name: dqlited-operator
          annotations:
            kubectl.kubernetes.io/default-container: operator
        spec:
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 1000
            runAsNonRoot: true
            runAsUser: 1000
            seccompProfile:
              type: RuntimeDefault
          terminationGracePeriodSeconds: 60
          restartPolicy: Never
          containers:
            - name: operator
              image: dqlited
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: { drop: [ALL] }
                readOnlyRootFilesystem: true
              env:
                - name: POD_NAME
                  valueFrom: { fieldRef: { fieldPath: metadata.name } }
                - name: POD_NAMESPACE
                  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
                - { name: DQLITED_SERVERS, value: "dqlited:9001" }
                - { name: DQLITED_TLS_DIR, value: "/var/lib/dqlited-operator" }
              command: [sh, -c, "trap exit TERM; while :; do sleep 3600 & wait; done"]
              workingDir: /tmp
              resources:
                limits:
                  memory: 2Gi
                requests:
                  cpu: 250m
                  memory: 2Gi
              volumeMounts:
                - { name: operator, mountPath: /var/lib/dqlited-operator, readOnly: true }
                - { name: tmp, mountPath: /tmp }
          volumes:
            # Scratch space for commands such as `dqlited backup verify` and `dqlited undo`.
            - { name: tmp, emptyDir: {} }
            - name: operator
              secret: { secretName: dqlited-operator, defaultMode: 0440 }
