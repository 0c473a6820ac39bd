package integration

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/tenant"
)

// cut damages the frame that holds a text in a stopped server's log, gives it up, and starts the server.
func (r historyRig) cut(text string) {
	s := r.machines[0]
	for _, path := range filesLike(s, "0*.aof") {
		data, _ := s.Disk().Get(path)
		s.Disk().Put(path, bytes.ReplaceAll(data, []byte(text), bytes.ToUpper([]byte(text))))
	}
	_, err := backup.Repair{FS: s.Disk(), Cut: true, Apply: true}.Run(servertest.Dir, io.Discard)
	testkit.Must(r.t, err)
	s.Start()
}

// The name of a damaged checkpoint shows how far the log had come, so only offsets are given out again.
func TestACutOfTheLastFramesTakesReadersBack(t *testing.T) {
	r := startHistoryRig(t, 1)
	r.send("a damaged")
	seen := r.want("a damaged", "GET", onePartition, "").History
	s := r.machines[0]
	testkit.Must(t, s.Stop())
	for _, path := range filesLike(s, "*.ckp") {
		data, _ := s.Disk().Get(path)
		s.Disk().Put(path, make([]byte, len(data)))
	}
	r.cut("damaged")
	r.send("x y")
	r.want("diverged restored:2>1", "GET", onePartition+"?offset=2&history="+seen, "")
	r.want("x y", "GET", onePartition+"?offset=1&history="+seen, "")
}

// Nothing that is left shows the topic's number to be taken.
func TestATopicThatACutHasTakenIsAnotherWhenItIsMadeAgain(t *testing.T) {
	r := startHistoryRig(t, 1)
	produce := func(value string) { r.must("POST", "/broker/topics/damaged/produce?partition=0", value) }
	const path = "/broker/consume/damaged/g/0"
	r.createTopic("damaged", 1)
	produce("damaged")
	seen := r.want("damaged", "GET", path, "").History
	r.send("a b")
	testkit.Must(t, r.machines[0].Kill())
	r.cut("damaged")
	r.createTopic("damaged", 1)
	produce("x")
	r.want("diverged recreated:1>0", "GET", path+"?offset=1&history="+seen, "")
}

func TestNoReadPassesAGapInSilence(t *testing.T) {
	r := startHistoryRig(t, 1)
	r.must("DELETE", "/broker/topics/t", "")
	r.createTopic("t", 2)
	r.send("a")
	cursor := r.want("a", "GET", allPartitions, "").Cursor
	r.send("damaged c")
	testkit.Must(t, r.machines[0].Stop())
	r.cut("damaged")
	for _, path := range []string{onePartition, allPartitions} {
		r.want("repaired:1>2 a c", "GET", path+"?from_ts_ms=1", "")
		r.want("", "GET", path+"?from_ts_ms=99999999999999", "")
		if text := r.events(0, path+"?from_ts_ms=1", ""); strings.Count(text, `"repaired","from":1,"to":2}`) != 1 {
			t.Errorf("%s: %s", path, text)
		}
	}

	r.must("POST", "/broker/topics/t/produce?partition=1", "deleted")
	r.must("POST", "/broker/delete-before", `{"topic":"t","partition":1,"before_offset":1}`)
	gone := r.want("cursor_gone deleted:0>1", "GET", allPartitions+"?cursor="+cursor, "")
	r.want("repaired:1>2 c", "GET", allPartitions+"?cursor="+gone.EarliestCursor, "")
}

// A full disk takes deletions and commits, but not the entry of the new epoch.
func TestAStartOnAFullDiskTakesNoReaderBack(t *testing.T) {
	s, u := startOnDisk(t, oneLoop, 20<<20)
	r := historyRig{&linkSite{t: t, machines: []*servertest.Server{s}}}
	r.createTopic("t", 1)
	r.send("a b")
	for u.Write("/broker/topics/a/produce?partition=0", tenant.Slab) {
	}
	s.Disk().SetSpace(0)
	r.backup()
	u.MustBeUnready(s.Addr)
	r.must("POST", "/broker/delete-before", `{"topic":"t","partition":0,"before_offset":2}`)
	seen := r.want("", "GET", onePartition, "").History
	if !s.Broker().EpochIsDue() {
		t.Fatal("the epoch was logged")
	}
	r.want("", "GET", onePartition+"?offset=2&history="+seen, "")
}
