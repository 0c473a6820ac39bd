package server

import (
	"crypto/x509"
	"testing"
	"time"

	"ayder/internal/authority"
	"ayder/internal/textfile"
	"ayder/raftlog"
	"ayder/test/testkit"
)

func TestWhichLeaderIsTrusted(t *testing.T) {
	ours, theirs := t.TempDir(), t.TempDir()
	authorities := map[string]*authority.Authority{}
	for _, dir := range []string{ours, theirs} {
		a, err := authority.Create(dir, 48*time.Hour, false)
		testkit.Must(t, err)
		authorities[dir] = a
	}
	pair := func(dir, id string) *keyPair {
		_, err := authorities[dir].Issue(authority.Node{
			ID: id, Hosts: []string{"127.0.0.1"}, From: time.Now().Add(-time.Hour), Valid: 24 * time.Hour,
		})
		testkit.Must(t, err)
		p, err := loadKeyPair(textfile.OS, authority.CertFile(dir, id), authority.KeyFile(dir, id))
		testkit.Must(t, err)
		return p
	}
	own := pair(theirs, "shared")
	member := pair(ours, "n1")
	stranger := pair(theirs, "n1")
	nodes, err := raftlog.LoadTLS(textfile.OS, authority.CAFile(ours), member.certFile, member.keyFile, "n1")
	testkit.Must(t, err)
	s := &secrets{https: own, nodes: nodes}
	for i, c := range []struct {
		shown   *keyPair
		host    string
		trusted bool
	}{{own, "other", true}, {member, "127.0.0.1", true}, {member, "other", false}, {stranger, "127.0.0.1", false}} {
		if err := s.verifyLeader(c.host, []*x509.Certificate{c.shown.now.Load().Leaf}); (err == nil) != c.trusted {
			t.Errorf("case %d: %v", i, err)
		}
	}
}
