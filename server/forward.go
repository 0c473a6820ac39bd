package server

import (
	"crypto/tls"
	"crypto/x509"

	"ayder/api"
	"ayder/api/proxy"
	"ayder/api/routing"
	"ayder/broker"
)

const (
	forwardConnsMax     = 4096
	routedMemoryDivisor = 8 // a slow cluster may hold the memory for uploads and for responses ÷ this
)

// forwardConns is how many connections this node may have to the leader; 0 if it does not forward.
func forwardConns(o *Options) int {
	if c := &o.Config; c.HA == nil || !c.HAForward {
		return 0
	}
	return outgoingConns(o)
}

// routedConns is how many it may have to other clusters.
func routedConns(o *Options) int {
	if o.Config.RoutesFile == "" {
		return 0
	}
	return outgoingConns(o)
}

func outgoingConns(o *Options) int {
	return o.shareOfFiles(4, min(o.Config.Budget().Share(4*forwardConnsMax), forwardConnsMax))
}

// newProxy returns nil if this node does not forward.
func newProxy(o *Options, held *secrets) *proxy.Proxy {
	conns := forwardConns(o)
	if conns == 0 {
		return nil
	}
	return proxy.New(proxy.Options{
		ConnsMax: conns, IdleTimeout: o.Config.IdleTimeout, TLS: held.leaderTLS, Logger: held.logger,
	})
}

// loadRoutes reads the routes file, if there is one.
func (s *secrets) loadRoutes(o *Options) (err error) {
	if c := s.c; c.RoutesFile != "" {
		s.router, err = routing.Open(routing.Options{
			Path: c.RoutesFile, Remotes: s.remotes, Self: c.ClusterName, Listen: c.Listen, Logger: s.logger,
			Files: s.files, ConnsMax: routedConns(o), IdleTimeout: c.IdleTimeout,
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
