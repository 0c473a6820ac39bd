package server

import (
	"crypto/x509"
	"time"

	"ayder/internal/metrics"
)

// expiryNotice is how long before a certificate expires the warnings start. The alert uses the same value.
const expiryNotice = 30 * 24 * time.Hour

// usedCertificate is the certificate of a chain that expires first.
type usedCertificate struct {
	use string // https, node or authority
	*x509.Certificate
}

// inForce lists the certificates that the server depends on.
func (s *secrets) inForce() (all []usedCertificate) {
	if s.https != nil {
		all = append(all, usedCertificate{"https", s.https.expiring()})
	}
	if s.nodes != nil {
		node, authority := s.nodes.Expiring()
		all = append(all, usedCertificate{"node", node}, usedCertificate{"authority", authority})
	}
	return all
}

func (s *secrets) certificates() (all []metrics.Certificate) {
	for _, c := range s.inForce() {
		all = append(all, metrics.Certificate{Use: c.use, NotAfter: c.NotAfter})
	}
	return all
}

func (s *secrets) warnOfExpiry() {
	for _, c := range s.certificates() {
		switch left := c.NotAfter.Sub(s.clock.Now()); {
		case left <= 0:
			s.logger.Error("a certificate has expired: renew it", "use", c.Use, "not_after", c.NotAfter)
		case left < expiryNotice:
			s.logger.Warn("a certificate expires soon: renew it", "use", c.Use, "not_after", c.NotAfter)
		}
	}
}

// expiring is the certificate of the chain that expires first.
func (c *keyPair) expiring() *x509.Certificate {
	pair := c.now.Load()
	first := pair.Leaf
	for _, der := range pair.Certificate[1:] {
		if issuer, err := x509.ParseCertificate(der); err == nil && issuer.NotAfter.Before(first.NotAfter) {
			first = issuer
		}
	}
	return first
}
