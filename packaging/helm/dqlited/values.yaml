# docs/operations/kubernetes.md shows how to install and operate the chart.

# The image that you have built from the Dockerfile and pushed to your registry.
image: dqlited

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

# The Secret with tls.crt, tls.key and ca.crt. Defaults to the release's name followed by "-tls".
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

# Further fields of the pods' spec, such as imagePullSecrets, serviceAccountName and tolerations.
podSpec: {}

# Options of `dqlited restore`, such as "from", "at" and "cluster". While any is set, the chart
# restores the archive to the first server's volume, and starts no server.
restore: {}
