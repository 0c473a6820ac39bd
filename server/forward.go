package server

import (
	"crypto/tls"
	"crypto/x509"
	"syscall"

	"ayder/api"
	"ayder/api/proxy"
	"ayder/api/routing"
	"ayder/broker"
	"ayder/server/config"
)

const (
	forwardConnsMax     = 4096
	routedMemoryDivisor = 8 // a slow cluster may hold the memory for uploads and for responses ÷ this
)

// forwardConns is how many connections this node may have to the leader; 0 if it does not forward.
func forwardConns(c *config.Config) int {
	if c.HA == nil || !c.HAForward {
		return 0
	}
	return outgoingConns(c)
}

// routedConns is how many it may have to other clusters.
func routedConns(c *config.Config) int {
	if c.RoutesFile == "" {
		return 0
	}
	return outgoingConns(c)
}

func outgoingConns(c *config.Config) int {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return forwardConnsMax
	}
	return int(min(uint64(files.Cur)/4, uint64(c.Budget().Share(4*forwardConnsMax)), forwardConnsMax))
}

// newProxy returns nil if this node does not forward.
func newProxy(c *config.Config, held *secrets) *proxy.Proxy {
	conns := forwardConns(c)
	if conns == 0 {
		return nil
	}
	return proxy.New(proxy.Options{
		ConnsMax: conns, IdleTimeout: c.IdleTimeout, TLS: held.leaderTLS, Logger: held.logger,
	})
}

// loadRoutes reads the routes file, if there is one.
func (s *secrets) loadRoutes() (err error) {
	if c := s.c; c.RoutesFile != "" {
		s.router, err = routing.Open(routing.Options{
			Path: c.RoutesFile, Remotes: s.remotes, Self: c.ClusterName, Listen: c.Listen, Logger: s.logger,
			ConnsMax: routedConns(c), IdleTimeout: c.IdleTimeout,
			BodyBytes:   c.UploadBytes / routedMemoryDivisor,
			AnswerBytes: broker.ResponseMemoryBytes(c.Budget()) / routedMemoryDivisor,
			Election:    api.ElectionRounds * (c.RaftHeartbeat + c.RaftElection),
		})
	}
	return err
}

// leaderTLS is for a connection to the HTTPS port of the leader at host.
func (s *secrets) leaderTLS(host string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: host,
		InsecureSkipVerify: true, // VerifyConnection does it, with more than one set of roots
		VerifyConnection:   func(c tls.ConnectionState) error { return s.verifyLeader(host, c.PeerCertificates) },
	}
}

// verifyLeader accepts a certificate for host from the cluster's authority or one of the system's. It also accepts
// this node's own: nodes behind a load balancer often share one that names only the balancer.
func (s *secrets) verifyLeader(host string, chain []*x509.Certificate) error {
	if chain[0].Equal(s.https.now.Load().Leaf) {
		return nil
	}
	o := x509.VerifyOptions{DNSName: host, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(o)
	if err != nil && s.nodes != nil {
		o.Roots = s.nodes.Client().RootCAs
		_, err = chain[0].Verify(o)
	}
	return err
}
