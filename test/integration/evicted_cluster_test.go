package integration

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/tenant"
)

// noiseSlab is a large message. A full disk cannot make room by compressing it.
func noiseSlab(number int) []byte {
	slab := make([]byte, len(tenant.Slab))
	_, _ = rand.NewChaCha8([32]byte{byte(number)}).Read(slab)
	return slab
}

// The topic never reaches its limit, and the leader's own disk gives it no reason to evict.
func TestEvictionEmptiesTheFullDiskOfAFollower(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	o := notForwarding
	o.Args = slices.Concat(o.Args, tierArgs, []string{"--compress-after=off"})
	c, u := startOnDisksWith(t, o, noLimit, noLimit, nodeDisk)
	testkit.Eventually(t, "the rule is taken", func() bool {
		rule := []byte(`{"upload_ms":1000,"local_bytes":1000000000}`)
		return testkit.Succeeded(c.Ask(c.Leader(), "PUT", "/broker/topics/a*/tier", rule)) == nil
	})
	for i := range nodeDisk / len(tenant.Slab) {
		testkit.Eventually(t, "the majority takes two messages", func() bool {
			return u.Write("/broker/topics/a/produce?partition=0", noiseSlab(i)) && u.Keep()
		})
	}
	small, last := c.Nodes[2], fmt.Sprint("/broker/consume/kept/g/0?offset=", len(u.Kept)-1)
	testkit.Eventually(t, "the follower has caught up, and has room", func() bool {
		c.Pass(time.Second)
		r, err := c.Ask(small, "GET", last, nil)
		return err == nil && bodyHas(r, `"count":1`) && testkit.Succeeded(c.Ask(small, "GET", "/ready", nil)) == nil
	})
	c.awaitOffset("a", 0, small)
}

func TestTieringCanBeginOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	s, u := startOnDisk(t, servertest.Options{Args: tierArgs}, 32<<20)
	u.FillTopic("a")
	s.Connect(t).MustDo(t, "PUT", "/broker/topics/a/tier", `{"local_bytes":4000000}`)
	testkit.Eventually(t, "a write", func() bool {
		s.Pass(time.Second)
		return u.Keep()
	})
}

func TestATopicMovesToADiskThatIsSmallerThanItself(t *testing.T) {
	testkit.Slow(t)
	testkit.Bulky(t)
	t.Parallel()
	from, old := startMoveSite(t)
	const disk, messages = 32 << 20, 45
	c := old.Connect(t)
	for i := range messages {
		c.MustProduce(t, "t", 0, noiseSlab(i))
	}
	from.commit("t", "g", 0)

	s := servertest.New(t, servertest.Options{Args: tierArgs})
	s.Disk().SetSpace(disk)
	s.Start()
	from.move(1, "disk_full", "t", "u", "--to-server", "http://"+s.Addr, "--retry=0")
	s.Connect(t).MustDo(t, "PUT", "/broker/topics/u/tier", `{"local_bytes":4000000}`)
	testkit.Eventually(t, "the move ends", func() bool {
		s.Pass(time.Second)
		_, code := clitest.Run(t, old.Addr, "", "topic", "move", "t", "u", "--to-server", "http://"+s.Addr, "--retry=0")
		return code == 0
	})
	next := 0
	_, err := s.Connect(t).Each("u", 0, 0, func(m *testkit.Message) error {
		if !bytes.Equal(m.ValueB64, noiseSlab(next)) {
			return fmt.Errorf("offset %d is %.30q", next, m.ValueB64)
		}
		next++
		return nil
	})
	if err != nil || next != messages {
		t.Errorf("the new topic has %d of %d messages: %v", next, messages, err)
	}
}

func TestAMoveThatCannotEndInATieredCopyLeavesTheOldTopicOpen(t *testing.T) {
	t.Parallel()
	for name, setting := range map[string]string{"compacted": "--compact", "unfinished": "--retain=unfinished"} {
		t.Run(name, func(t *testing.T) {
			from, old := startMoveSite(t)
			to, _ := startMoveSite(t, tierArgs...)
			if out, code := clitest.Run(t, old.Addr, "", "topic", "create", "t", setting); code != 0 {
				t.Fatal(out)
			}
			url := to.watched(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
				if strings.HasSuffix(r.URL.Path, "/link-open") {
					to.must("PUT", "/topics/u/tier", `{"local_ms":1000}`)
				}
				server.ServeHTTP(w, r)
			})
			from.move(5, "without tiering the copy", "t", "u", "--to-server", url)
			from.must("POST", "/topics/t/produce?key=k", "v")
			from.move(0, "", "t", "u", "--to-server", url, "--abort")
			from.move(0, "", "t", "u", "--to-server", "http://"+to.addr())
		})
	}
}
