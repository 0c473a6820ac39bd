// Package authority is a certificate authority for one cluster. It signs one certificate per node, which the node uses
// as both server and client.
//
//	authority.go  creating, storing and loading the authority
//	node.go       node certificates
//	files.go      the files of the directory
//
// A directory holds
//
//	ca.crt    the authority's certificate; every node needs it, and it is not secret
//	ca.key    its key; needed only to add nodes. Anyone who has it can join the cluster
//	ID.crt    the certificate of node ID
//	ID.key    its key, for that node alone
//
// Keys are ECDSA over P-256, which every TLS library supports and which makes handshakes cheap. There is no revocation:
// to withdraw a node's key, create a new authority. The tests and "make cluster" use this package, and it is enough for
// an operator without a CA; any other CA that issues such certificates works too.
package authority
