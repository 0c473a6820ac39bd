package raftlog

import (
	"ayder/internal/textfile"
	"ayder/raftlog/internal/transport"
)

// TLS is a node's certificate and the CA that it trusts, for the listener and the dialer in Options.
type TLS = transport.TLS

// LoadTLS reads PEM files. It refuses a certificate that the other nodes would refuse.
func LoadTLS(files textfile.Files, caFile, certFile, keyFile, nodeID string) (*TLS, error) {
	return transport.LoadTLS(files, caFile, certFile, keyFile, nodeID)
}
