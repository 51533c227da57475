# docs/operations/kubernetes.md shows how to install and operate the chart.

# The container image. In a checkout, name one that you have built from the Dockerfile and pushed.
image: dqlited
# Always, IfNotPresent or Never. By default, Kubernetes decides by the image's tag.
imagePullPolicy: ""

# The objects are named RELEASE, or RELEASE-dqlited in a subchart. With nameOverride they are named
# RELEASE-NAME, and fullnameOverride replaces the whole name. Never change the name of an installed
# release, because its servers would start on new, empty volumes.
nameOverride: ""
fullnameOverride: ""

# The number of servers: three or more, or one for development. Before you lower it, remove the
# surplus servers from the cluster.
replicas: 3

# Two servers on the same node would fail together. Turn this off to test on a single node.
oneServerPerNode: true

# Each server's volume. Kubernetes rejects changes to these values after the installation.
storage:
  size: 10Gi
  # Defaults to the default storage class.
  className: ""

# A server adapts to its memory limit, and rejects work before the kernel would kill it.
resources:
  requests: { cpu: 250m, memory: 2Gi }
  limits: { memory: 2Gi }

# The Secret with tls.crt, tls.key and ca.crt. Defaults to the objects' name followed by "-tls".
# It is mounted at /var/lib/dqlited-tls, and may hold other files that "settings" refers to.
tlsSecret: ""

# The text of the access file, which must include "server: server". Without one, every certificate
# from your CA has full access.
access: ""

# Continuous backup, either to a bucket or to a volume.
archive:
  # A URL like s3://bucket/path.
  to: ""
  # A Secret with variables such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  credentialsSecret: ""
  # An existing ReadWriteMany claim that user 1000 can write to. It is mounted at /mnt/backup.
  claim: ""

# Further settings, named as in the configuration file. For example: { backup-keep: 7 days }
settings: {}

# Variables, volumes and mounts for every pod of the chart, for example for extensions and keys.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

podLabels: {}
podAnnotations: {}

# Further fields of the pods' spec, such as imagePullSecrets, serviceAccountName and tolerations.
podSpec: {}

# The Service for clients.
service:
  # ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  labels: {}
  annotations: {}

# The Service by which the servers find each other.
headlessService:
  labels: {}
  annotations: {}

# Admits only the servers themselves, the operator's pod and the listed peers to the servers' port.
networkPolicy:
  enabled: false
  # Peers as in a NetworkPolicy's "from". The default admits every pod of the namespace.
  from:
    - podSelector: {}

# The pod for commands such as `dqlited undo`, which runs only when you start it.
operator:
  # The Secret with an administrator's tls.crt, tls.key and ca.crt. Defaults to the name of the
  # CronJob, which is the objects' name followed by "-operator".
  tlsSecret: ""
  # Defaults to the servers' resources.
  resources: {}

# Options of `dqlited restore`, such as "from", "at" and "cluster". While any is set, the chart
# restores the archive to the first server's volume, and starts no server.
restore: {}
