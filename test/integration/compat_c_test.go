package integration

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"ayder/cmd/ayder/cli/clitest"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

func TestServerLikeC(t *testing.T) {
	t.Parallel()
	s := servertest.Start(t, servertest.Options{
		Env: []string{"RF_COMPAT=c", "RF_BEARER_TOKENS=dev@50000:50000:1000000"},
	})
	c := s.Connect(t)
	var got struct {
		Batch    uint64 `json:"batch_id"`
		Synced   uint64 `json:"last_synced_batch_id"`
		Bytes    int64  `json:"sealed_bytes_after"`
		Finished bool
		Count    int
	}
	ask := func(method, path, body string) {
		t.Helper()
		r := c.MustDo(t, method, path, body)
		testkit.Must(t, r.JSON(&got))
	}
	ask("POST", "/broker/topics/t/produce?partition=0", "kept")
	ask("GET", "/admin/sealed/status", "")
	testkit.Eventually(t, "a pass", func() bool {
		ask("POST", "/admin/sealed/gc", `{"max_age_ms":1,"max_bytes":1}`)
		return got.Finished
	})
	ask("GET", "/broker/consume/t/g/0", "")
	if got.Batch == 0 || got.Synced != got.Batch || got.Bytes == 0 || got.Count != 1 {
		t.Errorf("%+v", got)
	}
}

// The followers commit a write while the leader's disk is stalled.
func TestReceiptLikeCWaitsForTheLeadersDisk(t *testing.T) {
	t.Parallel()
	testkit.Retry(t, func() error { // a leader whose disk stalls for seconds hands over, and answers without it
		c := servertest.StartCluster(t, 3, servertest.Options{Env: []string{"RF_COMPAT=c"}})
		leader := c.Leader()
		follower := c.Machine(c.Others(leader)[0])
		writer, reader := follower.Connect(t), follower.Connect(t)
		writer.MustProduce(t, "t", 0, []byte("first"))

		stall, answer := make(chan struct{}), make(chan string, 1)
		resume := sync.OnceFunc(func() { close(stall) })
		defer resume()
		c.Machine(leader).Disk().Pace(func(int) { <-stall })
		go func() {
			r, err := writer.Do("POST", "/broker/topics/t/produce?partition=0&timeout_ms=600000", []byte("second"))
			answer <- fmt.Sprint(string(r.Body), err)
		}()
		testkit.Eventually(t, "the commit", func() bool {
			r, _ := reader.Get("/broker/consume/t/g/0?linearizable_timeout_ms=600000")
			return strings.Contains(string(r.Body), "second") || len(answer) > 0
		})
		if len(answer) > 0 {
			return fmt.Errorf("answered before the leader's disk has it: %s", <-answer)
		}
		resume()
		const want = `"durability_scope":"quorum","local_fsync":true,"quorum_committed":true,"failover_safe":true`
		if got := <-answer; !strings.Contains(got, want) {
			return errors.New(got)
		}
		return nil
	})
}

func TestClientIsNotMisledByCompat(t *testing.T) {
	t.Parallel()
	u := typist{t, servertest.Start(t, servertest.Options{Env: []string{"RF_COMPAT=c"}}).Addr}
	u.pipe("", "kv put n k v")
	for command, want := range map[string]int{
		"kv get n missing": 4, "kv put n k v --cas 0": 5, "consume missing --partition 0": 4, "produce t --json": 1,
	} {
		out, code := clitest.Run(t, u.addr, "no JSON", strings.Fields(command)...)
		if code != want || (want == 4 && !strings.Contains(out, "404")) {
			t.Errorf("%s: status %d: %s", command, code, out)
		}
	}
	// Unlike a library, the user knows the server's convention.
	u.pipe("a\nb\n", "produce two --partition 0")
	u.pipe(`{"commit":{"topic":"two","group":"g","partition":0,"offset":0}}`, "atomic")
	if out := u.pipe("", "consume two --group g"); out != "b\n" {
		t.Errorf("after an atomic commit of the last offset: %q", out)
	}
}
