package integration

import (
	"strings"
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

func TestKeysOutlastARestartWhileTheirIssuerIsDown(t *testing.T) {
	t.Parallel()
	issuer := jwttest.Start(t)
	s := servertest.Start(t, servertest.Options{Env: usersOf(t, issuer).env()})
	ann := issuer.Sign("ann", nil)
	connectWith(t, s.Addr, ann).expect(200, "GET /broker/token")
	issuer.SetDown(true)
	testkit.Must(t, s.Stop())
	s.Start()
	connectWith(t, s.Addr, ann).expect(200, "GET /broker/token")

	testkit.Must(t, s.Stop())
	issuer.Rotate()
	issuer.Rotate()
	issuer.SetDown(false)
	s.Start()
	connectWith(t, s.Addr, issuer.Sign("ann", nil)).expect(200, "GET /broker/token")
	connectWith(t, s.Addr, ann).expect(401, "GET /broker/token")
}

func TestAKeyThatOneNodeHasFetchedWorksOnAll(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	issuer := jwttest.Start(t)
	c := servertest.StartCluster(t, 3, servertest.Options{Env: usersOf(t, issuer).env()})
	testkit.Eventually(t, "all have the first key", func() bool { return issuer.Fetches() >= 3 })
	issuer.Rotate()
	ann := issuer.Sign("ann", nil)
	connectWith(t, c.Nodes[0].Addr(), ann).expect(200, "GET /broker/token")
	issuer.SetDown(true)
	for _, n := range c.Nodes {
		testkit.Eventually(t, "the node stores the new key before it needs it", func() bool {
			text, _ := c.Machine(n).Disk().Get(servertest.Dir + "/issuer-keys.json")
			return strings.Contains(string(text), "key-2")
		})
	}
	c.Stop(c.Nodes[0])
	for _, n := range c.Nodes[1:] {
		testkit.Eventually(t, "a write is stored", func() bool {
			r, err := connectWith(t, n.Addr(), ann).Do("PUT", "/kv/user.ann.n/k", []byte("v"))
			return err == nil && r.Status == 200
		})
	}
}
