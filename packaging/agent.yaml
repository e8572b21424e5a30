# Settings of the Regrow agent on this node. Each line that is commented out shows a default.
# After a change: sudo systemctl restart regrow     (instances keep running)
# What runs here is not in this file: `regrow apply regrow.yaml` sets it.

# Name of this node; empty: the host's name.
#node:
# IP address at which instances listen; empty: 127.0.0.1, or in a cluster the address towards the other nodes.
#address:
# Whether `address` is the public one of a machine behind one-to-one NAT.
#behind-nat: false
# Tags for placement, such as [zone=a, disk=ssd].
#tag: []

## Listeners: IP:PORT or off. For other addresses than 127.0.0.1, create TLS keys first: regrow init --help

# HTTP API and web page.
#http: 127.0.0.1:8500
# API of the store, for etcd clients and the other nodes; off if `store` is set.
#etcd: 127.0.0.1:2379
# Second address of the etcd API, for etcd 2 clients that expect 127.0.0.1:4001.
#etcd-legacy: off
# Gossip between the nodes, UDP and TCP.
#gossip: 127.0.0.1:7946
# Serf's RPC, for Serf clients.
#rpc: 127.0.0.1:7373
# Key that clients of Serf's RPC must send; empty: none.
#rpc-auth:
# Whether listeners may accept other machines without TLS keys. These then have full access.
#insecure: false
# Folder of Consul's service files and settings, such as /etc/consul.d.
#services:
# Name of the datacenter in DNS and in Consul's API.
#datacenter: dc1
# DNS for the zones consul and regrow, UDP and TCP, or `off`.
#dns: 127.0.0.1:8600
# How long resolvers may cache its answers.
#dns-ttl: 0s
# Resolvers for other names.
#dns-forward: []
# Networks that get large answers over UDP, and may have other names forwarded.
#dns-trust: []
# Rights of this machine's other users while there are no TLS keys: none, status, keys, services, reader, operator or admin.
#local-users: status
# Requests a second to the HTTP listener, for each client and each login; 0: no limit.
#http-rate: 1000
# The same for the etcd API.
#etcd-rate: 0

## Store

# URLs of an etcd cluster or of another agent's etcd API, such as https://10.0.0.11:2379; empty: this agent hosts the store.
#store:
# URLs of control nodes, such as https://10.0.0.11:8500, which make this node a worker; empty: it is a control node.
#control:
# Whether this agent hosts the store. Setting it together with `store` is an error.
#server: false
# Size limit of the hosted store, from 1MiB to 64GiB.
#quota-backend-bytes: 2GiB
# The master key of secrets: a file, command:COMMAND or credential:NAME; empty: /etc/regrow/master.key.
#master-key:
# Whether nodes exchange keys: all get the master key, and three the key of the certificate authority.
#share-keys: false
# Certificate authority of the store's server, a PEM file; empty: keys/ca.pem in /var/lib/regrow.
#tls-ca:
# Client certificate for the store, a PEM file; empty: keys/node.pem in /var/lib/regrow.
#tls-cert:
# Private key of the client certificate, a PEM file; empty: keys/node.key in /var/lib/regrow.
#tls-key:
# File with an API token for the store; empty: none.
#token-file:

## Members of the cluster

# Members to join at the start, as [HOST, HOST:PORT].
#join: []
# Address at which other members reach this node, as IP or IP:PORT; empty: the address of `gossip`.
#advertise:
# Prefix of the store's keys that list the alive members, or off.
#member-prefix: /members/
# File with gossip encryption keys; empty: keys/gossip.key in /var/lib/regrow, if it exists.
#encrypt:
# Scripts to run for events, such as ["member-join,member-failed=/etc/regrow/members.sh"].
#event-handler: []
# Largest user event in bytes, up to 9216.
#user-event-size-limit: 512
# Largest query in bytes, up to 9216.
#query-size-limit: 1024
# Largest response to a query in bytes, up to 9216.
#query-response-size-limit: 1024

## Jobs

# Number of jobs that can run on this node at the same time, 0 to 4096; empty: 8, or 0 if `store` is set.
#jobs:
# Labels of this node, for jobs that require one.
#label: []
# Queue of job runs: store, or Redis as redis://HOST:PORT/DB.
#queue: store
# File with the value of `queue`, for URLs with a password; empty: none.
#queue-file:
# Time for running jobs to finish when the agent stops.
#drain: 30s
