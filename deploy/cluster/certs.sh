#!/bin/sh
# Makes the cluster's certificate authority and a certificate for each node, in run/certs. It takes the flags of
# "ayder certs", with one dash or two: "certs.sh --renew" replaces the nodes' certificates.
set -eu
cd "$(dirname "$0")/../.."
for arg; do
	shift
	case $arg in -[a-z]?*) arg=-$arg ;; esac
	set -- "$@" "$arg"
done
exec bin/ayder certs --dir deploy/cluster/run/certs "$@" node1=127.0.0.1 node2=127.0.0.1 node3=127.0.0.1
