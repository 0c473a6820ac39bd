package integration

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"ayder/aof"
	"ayder/backup"
	"ayder/cmd/ayder/cli/clitest"
	"ayder/engine"
	"ayder/server/servertest"
	"ayder/test/testkit"
)

// withHoles starts a server whose topic t has the floor 1, and of which compaction has left offsets 2, 4, 5 and 7.
// The segment that created t was dropped before compaction was turned on. Offset 2 is in an earlier file than the rest.
func withHoles(t *testing.T) *single {
	s, offset := startSingle(t, oneLoop), 0
	produce := func(keys string) {
		for _, key := range keys {
			s.must("POST", fmt.Sprintf("/broker/topics/t/produce?key=%c", key), fmt.Sprintf(`{"at":%d}`, offset))
			offset++
		}
	}
	s.must("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	produce("a")
	s.must("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":1}`)
	erase(t, s.Server)
	call, cancel := s.Broker().OwnCall()
	defer cancel()
	testkit.Must(t, call.SetCompaction("t", func(c *engine.Compaction) error { c.On = true; return nil }))
	for _, keys := range []string{"aa", "bbcdd"} {
		produce(keys)
		erase(t, s.Server)
	}
	return s
}

func (s *single) mustHaveOffsets(target string, want ...uint64) {
	s.t.Helper()
	var page testkit.Page
	r, got := s.must("GET", target, ""), []uint64(nil)
	testkit.Must(s.t, r.JSON(&page))
	for _, m := range page.Messages {
		got = append(got, m.Offset)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("%s: offsets %v, want %v", target, got, want)
	}
}

func TestHolesAreNoDamage(t *testing.T) {
	t.Parallel()
	s := withHoles(t)
	s.crash()
	if strings.Contains(s.Log(), "messages are missing") {
		t.Error(s.Log())
	}
	s.mustHaveOffsets("/broker/consume/t/g/0", 2, 4, 5, 7)
	s.mustHaveOffsets("/broker/consume/t/g", 2, 4, 5, 7)
	s.mustHaveOffsets("/broker/consume/t/g/0?from_ts_ms=1", 2, 4, 5, 7)
	s.mustHaveOffsets("/broker/consume/t/g/0?offset=6&wait_ms=10000", 7)
	r := s.must("POST", "/broker/query", `{"source":{"topic":"t"}}`)
	if !bytes.Contains(r.Body, []byte(`"scanned":4,`)) {
		t.Errorf("query: %s", r.Body)
	}
	dest := t.TempDir()
	clitest.Must(t, s.Addr, "", "backup", dest)
	if r, err := backup.Restore(aof.OS(), dest, t.TempDir(), backup.Target{}); err != nil || !r.OK() {
		t.Errorf("restore: %+v, %v", r, err)
	}
	s.must("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":4}`)
	s.must("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":8}`)
	if p, _ := s.Broker().Partition([]byte("t"), 0); p.Stats().Bytes != 0 {
		t.Errorf("an empty partition has %+v", p.Stats())
	}
	testkit.Must(t, s.Stop())
	mustPassCheck(t, s.Server)
}

func TestLossInACompactedTopicIsFound(t *testing.T) {
	t.Parallel()
	const doubt = ", as far as compaction had left them\n"
	s := withHoles(t)
	testkit.Must(t, s.Stop())
	repair := func(r backup.Repair, sound bool, lost string) {
		t.Helper()
		var out strings.Builder
		r.FS = s.Disk()
		got, err := r.Run(servertest.Dir, &out)
		named := strings.Contains(out.String(), "lost: topic t partition 0 offsets "+lost+doubt)
		if got != sound || err != nil || !named || strings.Count(out.String(), "lost:") != 1 {
			t.Fatalf("%v\n%s", err, &out)
		}
	}
	loseFront(s.Server, `{"at":2}`)
	s.start()
	erase(t, s.Server) // reclaiming must not cover the loss up
	for _, query := range []string{"", "?from_ts_ms=1"} {
		r, err := s.c.Get("/broker/consume/t/g/0" + query)
		if err != nil || r.ErrorCode() != "storage_damaged" || !strings.Contains(s.Log(), "messages are missing") {
			t.Errorf("%q: %s, %v\n%s", query, &r, err, s.Log())
		}
	}
	s.mustHaveOffsets("/broker/consume/t/g/0?from_ts_ms=99999999999999") // nothing that is lost is as new
	if out, code := clitest.Run(t, s.Addr, "", "backup", t.TempDir()); code != 3 {
		t.Errorf("backup: status %d: %s", code, out)
	}
	testkit.Must(t, s.Stop())
	repair(backup.Repair{}, false, "1 to 3")
	repair(backup.Repair{Cut: true, Apply: true}, true, "1 to 3")

	for _, path := range filesLike(s.Server, "0*.aof") {
		data, _ := s.Disk().Get(path)
		s.Disk().Put(path, bytes.ReplaceAll(data, []byte(`{"at":5}`), []byte(`{"at":X}`)))
	}
	repair(backup.Repair{Cut: true, Apply: true}, true, "5 to 6")
	s.start()
	s.mustHaveOffsets("/broker/consume/t/g/0", 4, 7)
}

// The follower has dropped the segment that created the topic, and is away when compaction begins. So its own front
// would look like a loss beside the leader's compacted files. Later it loses one of those.
func TestAFollowerGetsFilesWithHoles(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	c := startThree(t, keepingTheLeader)
	c.MustDo("POST", "/broker/topics", `{"name":"t","partitions":1}`)
	c.MustDo("POST", "/broker/topics/t/produce?key=a", `{"at":0}`)
	c.MustDo("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":1}`)
	away, leader := c.Follower(), c.Machine(c.Leader())
	erase(t, c.Machine(away))
	c.MustDo("POST", "/broker/topics", `{"name":"u","partitions":1}`) // for a sealed segment that an install could keep
	c.MustDo("POST", "/broker/topics/u/produce", "dead")
	c.MustDo("POST", "/broker/topics/u/produce", "live")
	c.MustDo("POST", "/broker/delete-before", `{"topic":"u","partition":0,"before_offset":1}`)
	erase(t, c.Machine(away))
	c.Stop(away)
	for i, key := range "aabb" {
		c.MustDo("POST", fmt.Sprintf("/broker/topics/t/produce?key=%c", key), fmt.Sprintf(`{"at":%d}`, i+1))
	}
	call, cancel := leader.Broker().OwnCall()
	defer cancel()
	testkit.Must(t, call.SetCompaction("t", func(c *engine.Compaction) error { c.On = true; return nil }))
	for _, n := range c.Nodes {
		if n != away {
			erase(t, c.Machine(n))
		}
	}
	testkit.Must(t, c.Kill()) // or the entries would still be in the others' memory
	c.Start(c.Nodes...)
	mustHeal := func(logged string) {
		c.WaitLog(away, logged)
		c.await(away, "/broker/consume/t/g/0", 200, `"offset":2,`, `"offset":4,`, `"count":2,`)
		c.Stop(away)
		if log := c.Machine(away).Log(); strings.Contains(log, "messages are missing") {
			t.Error(log)
		}
		mustPassCheck(t, c.Machine(away))
	}
	mustHeal("the leader's files are installed")
	disk := c.Machine(away).Disk()
	c.Start(away)
	mustHeal("log opened")
	for _, path := range filesLike(c.Machine(away), "0*.aof") {
		if data, _ := disk.Get(path); bytes.Contains(data, []byte(`{"at":2}`)) {
			disk.Delete(path)
		}
	}
	c.Start(away)
	mustHeal("a damaged segment has been refilled")
}
