package api

import (
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/internal/auth"
	"ayder/internal/textfile"
	"ayder/test/testkit"
	"ayder/test/testkit/jwttest"
)

func TestProduceWithAJWTAllocatesNothing(t *testing.T) {
	testkit.Slow(t)
	if !ownProcess(t) {
		return
	}
	issuer, path := jwttest.New(t, "i"), filepath.Join(t.TempDir(), "tokens")
	lines := "dev\n" + issuer.Line("i", true) + "jwt i sub=* read=news,write/user.{sub}.;rate=1M/s;burst=1M"
	testkit.Must(t, os.WriteFile(path, []byte(lines), 0o600))
	tokens, err := auth.ParseFile(textfile.OS, path)
	testkit.Must(t, err)
	f := newFixture(t, readsOn(t), diskLog(t), func(o *settings) { o.Tokens = auth.NewHolder(tokens) })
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
