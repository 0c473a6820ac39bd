#!/bin/sh
# Starts a cluster's node on one of the machines, with a third of its cores and memory.
set -eu
cd "$(dirname "$0")"
[ $# -ge 2 ] || { echo "usage: $0 main|a|b 1|2|3 [FLAG...]" >&2; exit 2; }
cluster=$1 node=node$2
shift 2
cores=$(($(nproc) / 3))
set -a
. ../cluster/cluster.env
. "./$cluster.env"
AYDER_HA_NODE_ID=$node
AYDER_HA_TLS_CA=run/certs/$cluster/ca.crt
AYDER_HA_TLS_CERT=run/certs/$cluster/$node.crt
AYDER_HA_TLS_KEY=run/certs/$cluster/$node.key
AYDER_ROUTES_FILE=routes
AYDER_REMOTES_FILE=remotes
AYDER_LOOPS=$((cores > 2 ? cores - 1 : 1)) # replication needs a core too
AYDER_MEMORY_LIMIT=$(($(getconf _PHYS_PAGES) * $(getconf PAGESIZE) / 3))
exec ../../bin/ayder serve --data-dir "run/$cluster/$node" "$@"
