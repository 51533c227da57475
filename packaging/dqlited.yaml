# Settings of the service: /etc/dqlited/dqlited.yaml. After a change run: sudo systemctl restart dqlited
# `man dqlited` and docs/configuration.md describe every setting.

# All servers of the cluster, this one included. The list is the same on each of them. Without it this server is alone, and serves
# only programs on its own machine.
# cluster: 10.0.0.1:9001,10.0.0.2:9001,10.0.0.3:9001

# Servers speak TLS with each other. This server finds its certificates (tls.crt, tls.key, ca.crt) in /var/lib/dqlited-tls:
# `dqlited cert init` makes them. On a network that only trusted machines reach, this line replaces them:
# insecure: true

# The address of this server, as clients and the other servers use it. Without it the server finds itself in the list.
# address: 10.0.0.1:9001
# The address to listen on, when it is a different one.
# listen: 0.0.0.0:9001

# The longest usual time for a message between two servers, in milliseconds. It must be the same on all servers.
# Without it, failover is quicker and the timeouts adapt to the network.
# network-latency: 200

# Memory for the whole server. Near this limit requests wait, and then fail. Without it the server sizes itself for the
# unit's MemoryMax, or else keeps pages in up to half of the machine's memory.
# memory-limit: 1GiB
