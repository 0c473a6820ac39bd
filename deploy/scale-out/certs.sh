#!/bin/sh
# Makes the certificates, in run/certs, and takes the flags of "ayder certs". Each cluster has an authority of its own,
# so that a mistyped port cannot lead a node into another cluster.
set -eu
cd "$(dirname "$0")"
for cluster in main a b; do
	../../bin/ayder certs --dir "run/certs/$cluster" "$@" node1=127.0.0.1 node2=127.0.0.2 node3=127.0.0.3
done
