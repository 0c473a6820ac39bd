package integration

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ayder/client"
	"ayder/test/testkit"
	"ayder/test/testkit/certstest"
	"ayder/test/testkit/tenant"
)

func (r *linkRig) awaitReason(text string) {
	r.t.Helper()
	testkit.Eventually(r.t, "the link names "+text, func() bool {
		return strings.Contains(r.edge.status().Reason, text)
	})
}

func TestALinkChecksItsCentresCertificate(t *testing.T) {
	t.Parallel()
	ca, token := certstest.New(t), filepath.Join(t.TempDir(), "token")
	testkit.Must(t, os.WriteFile(token, []byte("dev"), 0o600))
	flags, addr := ca.HTTPSFlags("centre")
	remote := " https://" + addr + " token-file=" + token
	r := &linkRig{t: t, spec: pushLink, centre: startLinkSite(t, 1, append(flags, "--partitions=1")...)}
	r.edge = startLinkSite(t, 1, testkit.MustPushFlags(t, "unknown"+remote+"\ncentre"+remote+" ca="+ca.File())...)
	r.source = r.edge
	r.send("a")
	r.edge.must("PUT", linkPath, `{"remote":"unknown","push":"from","into":"to"}`)
	r.awaitReason("certificate")
	r.edge.must("DELETE", linkPath, "")
	r.define("")
	r.centre.awaitWords("to", "a")
}

func TestALinkWaitsWhileItsCentresDiskIsFull(t *testing.T) {
	r := startLink(t, pushLink)
	r.define("")
	r.send("a")
	r.centre.awaitWords("to", "a")
	centre := r.centre.machines[0]
	centre.Disk().SetSpace(0)
	(&tenant.Tenant{TB: t, Addr: centre.Addr, AwaitReclaim: func() { centre.Pass(time.Second) }}).FillTopic("filler")
	r.source.must("POST", "/broker/topics/from/produce?key=b", strings.Repeat("x", 1<<20))
	r.awaitReason("disk")
	centre.Disk().SetSpace(noLimit)
	centre.Pass(10 * time.Second)
	r.centre.awaitWords("to", "a b")
	r.await("running 0 0")
}

const oldServer = "needs a server of version 0.8.0 or newer"

func TestALinkWaitsUntilItsOldCentreIsUpgraded(t *testing.T) {
	bothWays(t, func(t *testing.T, r *linkRig) {
		r.source.must("POST", "/broker/topics/from/compaction", `{"compact":true}`)
		r.define("")
		r.copied("", "a")
		r.define(`,"paused":true`)
		r.await("paused")
		r.line.old.Store(true)
		r.define("")
		r.awaitReason(oldServer)
		r.send("b")
		r.line.old.Store(false)
		r.copied("a b", "c")
		r.await("running 0 0")
	})
}

// Such a source goes by the times that producers gave, and the link would skip messages without counting them.
func TestAPullFromAnOldCentreIsNotResumedFromATime(t *testing.T) {
	r := startLink(t, pullLink)
	r.send("a")
	r.line.old.Store(true)
	r.define(`,"paused":true`)
	got := r.edge.ask("POST", linkPath+"/resume", `{"from_ts_ms":1}`)
	if got.Status != 409 || !strings.Contains(string(got.Body), oldServer) || r.edge.status().State != "paused" {
		t.Error(got.String())
	}
}

// Each message is more than a link's share of the memory, and few fit beside each other.
func TestManyLinksTakeTurnsWithLargeMessages(t *testing.T) {
	testkit.Slow(t)
	const links, messages = 12, 2
	for _, spec := range []string{pushLink, pullLink} {
		r := startLinkRig(t, spec, 1, "--memory-limit=64MiB", "--partitions=1")
		r.source.createTopic("from", 1)
		for i := range links {
			r.edge.must("PUT", fmt.Sprint(linkPath, i), spec+"}")
		}
		value := make([]byte, 300_000)
		for range messages {
			_, _ = rand.Read(value)
			r.source.must("POST", "/broker/topics/from/produce", string(value))
		}
		testkit.Eventually(t, "all links have copied all messages", func() bool {
			var to struct {
				Ranges []client.Range `json:"partition_list"`
			}
			described := r.destination.ask("GET", "/broker/topics/to", "")
			return described.JSON(&to) == nil && len(to.Ranges) == 1 && to.Ranges[0].Next == links*messages
		})
	}
}
