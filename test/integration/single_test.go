package integration

import (
	"testing"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// single is a node outside any cluster, and a connection to it that is renewed at every start.
type single struct {
	*servertest.Server
	t *testing.T
	c *testkit.Client
}

func startSingle(t *testing.T, o servertest.Options) *single {
	t.Helper()
	s := &single{Server: servertest.New(t, o), t: t}
	s.start()
	return s
}

func (s *single) start() {
	s.t.Helper()
	s.Start()
	s.c = s.Connect(s.t)
}

// crash cuts the power, and starts the node again.
func (s *single) crash() {
	s.t.Helper()
	testkit.Must(s.t, s.PowerCut())
	s.start()
}

func (s *single) do(method, target string, body []byte) testkit.Response {
	s.t.Helper()
	r, err := s.c.Do(method, target, body)
	testkit.Must(s.t, err)
	return r
}

func (s *single) must(method, target, body string) testkit.Response {
	s.t.Helper()
	return s.c.MustDo(s.t, method, target, body)
}
