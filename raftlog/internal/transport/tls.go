package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"ayder/internal/pemfile"
	"ayder/internal/textfile"
)

// TLS is a node's certificate and the CA that it trusts, read from files. A Reload takes effect with the next
// connection; existing connections are unaffected.
//
// Nodes use TLS 1.3 only. Both sides present a certificate, and only the cluster's own CA is trusted, not the operating
// system's. The certificate must contain the node's id, as a DNS name or as its common name. Host names are not
// checked: the peer's id is known only after its hello, and the certificate is compared with it then (checkIdentity).
// So a certificate stays valid when a node moves to another machine.
//
// Sessions are not resumed: a resumed one would not recheck the certificate's dates, and connections are few.
//
// The refusing node logs one line with the reason (refusalText): foreign CA, expired or missing certificate, wrong
// name, or no TLS at all. A repeated refusal is logged every ten seconds.
type TLS struct {
	files                             textfile.Files
	caFile, certFile, keyFile, nodeID string

	now atomic.Pointer[tlsConfigs] // swapped by Reload; read by every handshake
}

type tlsConfigs struct {
	server, client *tls.Config
	chains         [][]*x509.Certificate // from this node's certificate to a CA; at least one
}

// LoadTLS reads PEM files, see loadConfigs.
func LoadTLS(files textfile.Files, caFile, certFile, keyFile, nodeID string) (*TLS, error) {
	t := &TLS{files: files, caFile: caFile, certFile: certFile, keyFile: keyFile, nodeID: nodeID}
	return t, t.Reload()
}

// Reload reads the files again. After an error what was read before stays in force.
func (t *TLS) Reload() error {
	configs, err := loadConfigs(t.files, t.caFile, t.certFile, t.keyFile, t.nodeID)
	if err == nil {
		t.now.Store(configs)
	}
	return err
}

// Server is for the listener, for its whole life.
func (t *TLS) Server() *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return t.now.Load().server, nil },
	}
}

// Client is for the next connection that is dialed.
func (t *TLS) Client() *tls.Config { return t.now.Load().client }

// Expiring returns this node's certificate, and that of its issuers which expires first.
func (t *TLS) Expiring() (node, authority *x509.Certificate) {
	chains := t.now.Load().chains
	for _, chain := range chains { // several where a CA was renewed; the one that lasts longest counts
		issuers := chain[min(1, len(chain)-1):] // a self-signed certificate is its own
		first := slices.MinFunc(issuers, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if authority == nil || first.NotAfter.After(authority.NotAfter) {
			authority = first
		}
	}
	return chains[0][0], authority
}

// loadConfigs reads PEM files: the CA's certificate, this node's certificate, with those between it and the CA after it
// if there are any, and its key. server is for the listener, client for the dialer. A certificate of this node's own
// that the others would refuse is an error.
func loadConfigs(files textfile.Files, caFile, certFile, keyFile, nodeID string) (*tlsConfigs, error) {
	pool, err := loadCA(files, caFile)
	if err != nil {
		return nil, err
	}
	own, err := pemfile.KeyPair(files, certFile, keyFile)
	if err != nil {
		return nil, fmt.Errorf("raftlog: certificate %s, key %s: %w", certFile, keyFile, err)
	}
	chains, err := checkOwn(&own, pool, nodeID)
	if err != nil {
		return nil, fmt.Errorf("raftlog: certificate %s: %w", certFile, err)
	}
	server := &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{own},
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: pool, SessionTicketsDisabled: true,
	}
	client := &tls.Config{
		MinVersion: tls.VersionTLS13, RootCAs: pool,
		// Shown even to a server that names another CA, so that its refusal says what is wrong.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil },
		InsecureSkipVerify:   true, // of the host's name alone: VerifyConnection does the rest, checkIdentity the name
		VerifyConnection: func(s tls.ConnectionState) error {
			_, err := verifyChain(s.PeerCertificates, pool, x509.ExtKeyUsageServerAuth)
			return err
		},
	}
	return &tlsConfigs{server, client, chains}, nil
}

func loadCA(files textfile.Files, file string) (*x509.CertPool, error) {
	pem, err := pemfile.Read(files, file)
	if err != nil {
		return nil, fmt.Errorf("raftlog: CA: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("raftlog: CA: %s holds no certificate", file)
	}
	return pool, nil
}

// checkOwn looks at this node's certificate as the others will, from both ends of a connection.
func checkOwn(own *tls.Certificate, pool *x509.CertPool, nodeID string) (chains [][]*x509.Certificate, err error) {
	var chain []*x509.Certificate
	for _, der := range own.Certificate {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, err
		}
		chain = append(chain, c)
	}
	for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		if chains, err = verifyChain(chain, pool, use); err != nil {
			return nil, errors.New(refusalText(err))
		}
	}
	return chains, checkName(chain[0], nodeID)
}

// verifyChain verifies the first of certs, with the others as what may lie between it and the CA.
func verifyChain(certs []*x509.Certificate, pool *x509.CertPool, use x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	if len(certs) == 0 {
		return nil, errNoCertificate
	}
	between := x509.NewCertPool()
	for _, c := range certs[1:] {
		between.AddCert(c)
	}
	chains, err := certs[0].Verify(x509.VerifyOptions{
		Roots: pool, Intermediates: between, KeyUsages: []x509.ExtKeyUsage{use},
	})
	if err != nil {
		return nil, &tls.CertificateVerificationError{UnverifiedCertificates: certs, Err: err}
	}
	return chains, nil
}

var errNoCertificate = errors.New("it presented no certificate")

// checkIdentity compares the peer's certificate, if the connection has TLS, with whom the peer says it is.
func checkIdentity(conn net.Conn, nodeID string) error {
	c, ok := conn.(*tls.Conn)
	if !ok {
		return nil
	}
	certs := c.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return fmt.Errorf("%w: node %q: %w", ErrRefused, nodeID, errNoCertificate)
	}
	if err := checkName(certs[0], nodeID); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return nil
}

func checkName(cert *x509.Certificate, nodeID string) error {
	if cert.Subject.CommonName == nodeID || slices.Contains(cert.DNSNames, nodeID) {
		return nil
	}
	return fmt.Errorf("the certificate names %q and %q, not the node %q",
		cert.Subject.CommonName, cert.DNSNames, nodeID)
}

// isRefusal tells, of an error of a dialer that completes the TLS handshake itself, that this node or the other
// refused.
func isRefusal(err error) bool {
	var (
		certificate *tls.CertificateVerificationError
		noTLS       tls.RecordHeaderError
		alert       *net.OpError
	)
	return errors.As(err, &certificate) || errors.As(err, &noTLS) ||
		(errors.As(err, &alert) && alert.Op == "remote error")
}

// refusalText says in an operator's words why a connection was refused.
func refusalText(err error) string {
	var (
		foreign x509.UnknownAuthorityError
		invalid x509.CertificateInvalidError
		noTLS   tls.RecordHeaderError
	)
	switch {
	case errors.As(err, &foreign):
		return "its certificate was not signed by this cluster's CA"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Sprintf("its certificate is valid from %s to %s only",
			invalid.Cert.NotBefore.Format(time.DateTime), invalid.Cert.NotAfter.Format(time.DateTime))
	case errors.As(err, &noTLS):
		return "it does not use TLS"
	case err.Error() == "tls: client didn't provide a certificate":
		return errNoCertificate.Error()
	}
	return err.Error()
}
