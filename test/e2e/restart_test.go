package e2e

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// A node starts over when it meets damage or has fetched the leader's files. The new program would know nothing of a
// SIGTERM.
func TestStoppingNodeDoesNotStartOver(t *testing.T) {
	volume(t)
	t.Parallel()
	g := runGroup(t, 3, proc.Options{Args: []string{"--tail-bytes=1MiB", "--head-timeout=1h", "--shutdown-timeout=1h"}})
	g.putSized("slabs", 0, damagedSlabs, damagedBytes)
	n := g.follower()
	g.eventually("the follower has everything", func() bool {
		r, err := n.get("/broker/consume/slabs/g/0?offset=99")
		return err == nil && strings.Contains(string(r.Body), `"count":1`)
	})
	reader, holder := n.Connect(t), n.Connect(t) // unfinished requests hold up the stop
	read := reader.AppendRequest(nil, "GET", "/broker/consume/slabs/g/0?offset=6&limit=6", nil)
	must(t, errors.Join(reader.Send(read[:1]), holder.Send(read[:1]), n.Signal(syscall.SIGTERM)))
	mustSay(t, n.Server, "finishing open requests first")
	g.rot(n, 0)
	must(t, reader.Send(read[1:]))
	mustSay(t, n.Server, "the damage will remain until the next start")
	reader.Close()
	holder.Close()
	if code, err := n.Exit(testkit.HangGuard); err != nil || code != 0 {
		t.Fatalf("exit status %d, %v", code, err)
	}
	g.launch(n)
	g.mustHeal(n)
}
