# The service's configuration, /etc/dqlited/dqlited.yaml.
# To apply changes, run: sudo systemctl restart dqlited
# `man dqlited` and docs/reference/configuration.md describe every setting.

# All servers in the cluster, including this one. Use the same list on every server. If unset, this
# server runs standalone and accepts only local clients.
# cluster: 10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001

# Traffic between servers uses TLS. This server reads its certificates (tls.crt, tls.key, ca.crt) from
# /var/lib/dqlited-tls. Create them with `dqlited cert init`. If only trusted machines can reach the
# network, you can use this setting instead:
# insecure: true

# The address at which clients and other servers reach this server. If unset, the server finds its
# own address in the cluster list.
# address: 10.0.0.1:9001
# The address to listen on, if it differs from the one above.
# listen: 0.0.0.0:9001

# The highest expected latency between two servers, in milliseconds. It must be the same on all
# servers. If unset, failover is faster and the timeouts adapt to the network.
# network-latency: 200

# The memory limit for the whole server. Near the limit, requests wait and eventually fail. If
# unset, the server sizes itself for the unit's MemoryMax, or otherwise uses up to half of the
# machine's memory for pages.
# memory-limit: 1GiB
