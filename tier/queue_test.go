package tier_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"ayder/engine"
	"ayder/test/testkit"
)

// gate holds the requests of a verb, and lets them pass one by one.
type gate struct {
	arrivals chan string
	passes   chan struct{}
}

func (n *node) gate(only string) gate {
	g := gate{make(chan string, 100), make(chan struct{})}
	n.bucket.intercept(func(ctx context.Context, verb, name string, do func() error) error {
		if verb == only {
			g.arrivals <- name
			select {
			case <-g.passes:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return do()
	})
	return g
}

func (n *node) withQuietTopics(count int) *node {
	for i := range count {
		n.create(fmt.Sprint("quiet.", i), 1)
		n.produce(fmt.Sprint("quiet.", i), 0, 1)
	}
	return n
}

func TestAnUrgentTopicGoesBeforeQuietOnes(t *testing.T) {
	for name, makeUrgent := range map[string]func(*node){
		"local limit": func(n *node) { n.limit("t", engine.TierSettings{LocalBytes: 100}) },
		"retention": func(n *node) {
			n.post("/broker/retention", `{"topic":"t","max_bytes":700}`)
			n.tier("t", time.Hour)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := start(t).withQuietTopics(30)
			g := n.gate("put")
			n.tier("quiet.*", time.Millisecond)
			for range 4 { // at a time
				<-g.arrivals
			}
			n.create("t", 1)
			n.produce("t", 0, 10)
			makeUrgent(n)
			n.Pass(3 * time.Second)
			for before := 0; ; before++ {
				g.passes <- struct{}{} // to the runner that has waited longest
				if name := <-g.arrivals; strings.HasPrefix(name, "t/") {
					break
				} else if before == 8 {
					t.Fatal("the quiet topics go first")
				}
			}
		})
	}
}

func TestListingsHoldUpNoUpload(t *testing.T) {
	n := start(t).withQuietTopics(8)
	n.limit("quiet.*", evictAll)
	testkit.Eventually(t, "all are evicted", func() bool { return n.Tiers().Stats().Evictions == 8 })
	g := n.gate("list")
	n.restart()
	<-g.arrivals
	n.withFiles(2)
}
