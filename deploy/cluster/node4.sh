#!/bin/sh
# Starts node4, which waits until it is added to the running cluster (ayder cluster add).
set -eu
cd "$(dirname "$0")"
set -a
. ./cluster.env
AYDER_HA_NODES=${AYDER_HA_NODES:-$RF_HA_NODES},node4:127.0.0.1:10000:10
unset RF_HA_NODES # its name in an older cluster.env
AYDER_HA_NODE_ID=node4
AYDER_HA_TLS_CA=run/certs/ca.crt
AYDER_HA_TLS_CERT=run/certs/node4.crt
AYDER_HA_TLS_KEY=run/certs/node4.key
exec ../../bin/ayder serve --data-dir run/node4 "$@"
