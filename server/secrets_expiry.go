package server

import (
	"crypto/x509"
	"time"

	"ayder/internal/metrics"
)

// expiryNotice is how long before a certificate expires the warnings start. The alert uses the same value.
const expiryNotice = 30 * 24 * time.Hour

// certificates lists those that are in force.
func (s *secrets) certificates() (all []metrics.Certificate) {
	if s.https != nil {
		all = append(all, metrics.Certificate{Use: "https", NotAfter: s.https.notAfter()})
	}
	if s.nodes != nil {
		node, authority := s.nodes.NotAfter()
		all = append(all, metrics.Certificate{Use: "node", NotAfter: node})
		all = append(all, metrics.Certificate{Use: "authority", NotAfter: authority})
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

// notAfter is when the first certificate of the chain expires.
func (c *keyPair) notAfter() time.Time {
	pair := c.now.Load()
	end := pair.Leaf.NotAfter
	for _, der := range pair.Certificate[1:] {
		if issuer, err := x509.ParseCertificate(der); err == nil && issuer.NotAfter.Before(end) {
			end = issuer.NotAfter
		}
	}
	return end
}
