package integration

import (
	"bytes"
	"strings"
	"testing"

	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/pipetest"
)

// startFilter creates the pipeline "p", which passes on the messages of "in" whose n is 1, and gives it one message.
func startFilter(t *testing.T, s *single, message string) {
	t.Helper()
	s.must("POST", "/broker/topics", `{"name":"in","partitions":1}`)
	s.must("POST", "/broker/pipelines", `{"name":"p","into":"out",`+
		`"query":{"source":{"topic":"in"},"filter":[{"field":"n","op":"eq","value":1}]}}`)
	s.c.MustProduce(t, "in", 0, []byte(message))
	(&pipetest.Driver{TB: t, Do: s.do}).Settled("p")
}

// mustFilterOn produces a second message that "p" passes on.
func mustFilterOn(t *testing.T, s *single) {
	t.Helper()
	s.c.MustProduce(t, "in", 0, []byte(`{"n":1}`))
	testkit.Eventually(t, "the second row", func() bool {
		return bodyHas(s.must("GET", "/broker/pipelines/p", ""), `"rows":2`)
	})
}

// damageLast changes the last place in the stopped server's segments that has a text.
func damageLast(t *testing.T, s *single, text string) {
	t.Helper()
	for _, path := range filesLike(s.Server, "0*.aof") {
		data, _ := s.Disk().Get(path)
		if at := bytes.LastIndex(data, []byte(text)); at >= 0 {
			data[at] ^= 0x20
			s.Disk().Put(path, data)
			return
		}
	}
	t.Fatal("the text is in no segment")
}

// Its last row has rotted, and with it the journal's record in the same frame.
func TestAFilterGoesOnBesideADamagedSegment(t *testing.T) {
	t.Parallel()
	s := startSingle(t, oneLoop)
	startFilter(t, s, `{"n":1,"s":"rotten"}`)
	fillSegments(t, s.c, 2)
	testkit.Must(t, s.Stop())
	damageLast(t, s, "rotten")
	testkit.Must(t, s.Launch())
	testkit.Eventually(t, "it answers", func() bool {
		r := askPatiently(t, s.Server, "GET", "/broker/pipelines/p")
		return r.Status == 200
	})
	s.c = s.Connect(t)
	mustFilterOn(t, s)
}

// It has none, and goes on by itself.
func TestARepairReportsNoWindowsOfAFilter(t *testing.T) {
	t.Parallel()
	s := startSingle(t, oneLoop)
	startFilter(t, s, `{"n":1,"s":"rotten"}`)
	fillSegments(t, s.c, 2)
	testkit.Must(t, s.Stop())
	damageLast(t, s, "rotten")
	var report strings.Builder
	_, err := backup.Repair{FS: s.Disk(), Cut: true, Apply: true}.Run(servertest.Dir, &report)
	testkit.Must(t, err)
	s.start()
	mustFilterOn(t, s)
	if strings.Contains(report.String(), "open windows") {
		t.Error(&report)
	}
}

// A full disk takes no save.
func TestEraseOnAFullDiskLeavesNothingForAFilter(t *testing.T) {
	server, u := startOnDisk(t, oneLoop, smallDisk)
	s := &single{t: t, Server: server, c: server.Connect(t)}
	startFilter(t, s, `{"n":2,"s":"`+secret+`"}`)
	u.FillTopic("a")
	s.must("POST", "/broker/delete-before", `{"topic":"in","partition":0,"before_offset":1}`)
	mustErase(t, server)
}

// All that it has read is evicted, and it needs none of that.
func TestAFilterNeedsNoTierStore(t *testing.T) {
	t.Parallel()
	s := &single{t: t, Server: servertest.New(t, servertest.Options{Args: tierArgs})}
	store := s.UseFaultyTierStore()
	s.start()
	startFilter(t, s, `{"n":1}`)
	s.Evict(t, "in")
	store.Fail()
	s.crash()
	mustFilterOn(t, s)
}
