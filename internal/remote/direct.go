package remote

import "net"

// Direct returns a transport for a URL that the operator has named outside the file of remotes. It trusts the system's
// certificates, and uses no proxy.
func Direct() *Transport { return newTransport(net.Dialer{}, nil, nil) }
