package console_test

import (
	"fmt"
	"testing"

	"ayder/test/testkit"
)

// A browser opens at most six connections to a server, so a stream for each partition would not do.
func TestAPageFollowsATopicAcrossARestart(t *testing.T) {
	p, s := newTab(t), server(t)
	c := s.Connect(t)
	testkit.Must(t, c.CreateTopic("feed", 8))
	var ticket struct{ URL string }
	wanted := []byte(`{"url":"/broker/consume/feed/page?offset=latest"}`)
	testkit.Must(t, c.Call("POST", "/broker/tickets", wanted, &ticket))
	p.do(navigate("http://" + s.Addr + "/health"))
	p.run(fmt.Sprintf(`window.seen = Array(8).fill(""); window.source = new EventSource(%q);
		source.onmessage = e => { const m = JSON.parse(e.data); seen[m.partition] += m.value }`, ticket.URL))
	p.until(`source.readyState == EventSource.OPEN`)
	round := func(value, want string) {
		c := s.Connect(t)
		for partition := range 8 {
			c.MustProduce(t, "feed", partition, []byte(value))
		}
		p.until(fmt.Sprintf(`seen.every(values => values == %q)`, want))
	}
	round("a", "a")
	testkit.Must(t, s.Kill())
	s.Start()
	round("b", "ab")
	round("c", "abc")
}
