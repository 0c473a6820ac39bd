package api

import (
	"math"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func TestProduceWithAJWTAllocatesNothing(t *testing.T) {
	testkit.Slow(t)
	if !ownProcess(t) {
		return
	}
	// The plain token cannot write the topic, so what is measured has come with a JWT.
	issuer, tokens := acceptingJWTs(t, "dev@admin/*,write=t\n", "read=news,write/user.{sub}.;rate=1M/s;burst=1M")
	f := newFixture(t, readsOn(t), diskLog(t), tokens)
	f.call("POST", "/broker/topics", `{"name":"user.ann.t","partitions":1}`)
	f.warmUp()
	c := f.rawClient(64)
	produce := func() string {
		return strings.Replace(post("/broker/topics/user.ann.t/produce", "v"), "dev", issuer.Sign("ann", nil), 1)
	}
	// A proxy's connection has one JWT after another, so that each is looked up.
	for i, requests := range []string{produce(), produce() + produce()} {
		objects := math.Inf(1)
		for range measurementsMax {
			if objects, _ = c.measure([]byte(requests), i+1, 20); objects < 0.01 {
				break
			}
		}
		t.Logf("%.4f objects per request", objects)
		if objects >= 0.01 {
			t.Errorf("with %d JWTs, a produce allocates %.4f objects", i+1, objects)
		}
	}
}
