#!/bin/sh
# Starts node1. On its first start, it creates the cluster.
set -eu
cd "$(dirname "$0")"
set -a
. ./cluster.env
AYDER_HA_NODE_ID=node1
AYDER_HA_BOOTSTRAP_LEADER=1
AYDER_HA_TLS_CA=run/certs/ca.crt
AYDER_HA_TLS_CERT=run/certs/node1.crt
AYDER_HA_TLS_KEY=run/certs/node1.key
exec ../../bin/ayder serve --data-dir run/node1 "$@"
