// Command cluster runs a cluster on this machine, to try one out or to develop against. It is what make cluster starts:
//
//	cluster [-bin bin/ayder] [-ports 7000,8000,9000] [-dir DIR] [-write-concern N] [-tls=false]
//	        [-- further flags of the server]
//
// Each number in -ports is a node: node1, node2 and so on, which listens on that port for the other nodes and on the
// next one for clients, all on 127.0.0.1. The first node creates the cluster and has the highest priority. The nodes
// speak TLS with each other, with certificates made on the spot. Without -dir everything is in a
// temporary directory that is removed at the end.
//
// It prints the nodes' addresses, then every change: a new leader, or a node that exited, with its last output. SIGINT
// (^C) and SIGTERM stop all nodes, by process id; a second signal does not wait for them. Exit status: 0 stopped as
// asked, 1 failed or every node is gone, 2 wrong usage.
package main
