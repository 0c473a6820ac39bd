package integration

import (
	"fmt"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

// scatterKeys makes a compacted topic whose keys have their last messages in either partition, so that no order of the
// partitions is right. It has the rows of scatteredRows.
func scatterKeys(s *linkSite, topic string) {
	s.must("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":2,"compact":true}`, topic))
	for _, w := range []struct {
		partition int
		lines     string
	}{
		{1, `{"key":"a","value":1}` + "\n" + `{"key":"b","value":1}`},
		{0, `{"key":"a","value":2}` + "\n" + `{"key":"b","null":true}` + "\n" + `{"key":"c","null":true}`},
		{0, `{"key":"d","value":1}` + "\n" + `{"key":"e","value":1}`},
		{1, `{"key":"c","value":2}` + "\n" + `{"key":"d","value":2}` + "\n" + `{"key":"e","null":true}`},
	} {
		target := fmt.Sprintf("/broker/topics/%s/produce-ndjson?envelope=1&partition=%d", topic, w.partition)
		s.must("POST", target, w.lines)
		s.machines[0].Pass(time.Millisecond)
	}
}

const scatteredRows = "[{a 2} {c 2} {d 2}]"

func expectScatteredRows(s *linkSite, topic string) {
	s.t.Helper()
	var answer struct {
		Rows []struct {
			Key   string `json:"_key"`
			Value int
		}
	}
	testkit.Must(s.t, s.must("POST", "/broker/sql", `SELECT _key, value FROM "`+topic+`" ORDER BY 1`).JSON(&answer))
	if got := fmt.Sprint(answer.Rows); got != scatteredRows {
		s.t.Errorf("%s has the rows %s, want %s", topic, got, scatteredRows)
	}
}

func TestALinkKeepsTheLastValueOfAKeyInSeveralPartitions(t *testing.T) {
	t.Parallel()
	for _, spec := range []string{pushLink, pullLink} {
		r := startLinkRig(t, spec, 1)
		scatterKeys(r.source, "from")
		expectScatteredRows(r.source, "from")
		r.define("")
		awaitCopied(r, 10)
		expectScatteredRows(r.destination, "to")
	}
}

func awaitCopied(r *linkRig, messages uint64) {
	testkit.Eventually(r.t, "the messages are copied", func() bool {
		to := r.destination.machines[0].Broker().Engine().Topic([]byte("to"))
		return to != nil && to.Partitions() == 2 && to.Partition(0).Next()+to.Partition(1).Next() == messages
	})
}

// The new messages of the diverged partition are the earliest, and cannot be copied until the other has been.
func TestADivergedPartitionOfACompactedTopicHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	r := startLinkRig(t, pushLink, 1)
	send := func(partition int, value string) {
		r.source.must("POST", fmt.Sprint("/broker/topics/from/produce?key=k&partition=", partition), value)
		r.source.machines[0].Pass(time.Millisecond)
	}
	r.source.must("POST", "/broker/topics", `{"name":"from","partitions":2,"compact":true}`)
	r.define("")
	send(0, "1")
	awaitCopied(r, 1)
	backup := r.source.backup()
	send(0, "2")
	awaitCopied(r, 2)
	r.line.down.Store(true)
	r.source.restore(backup)
	send(0, "3")
	send(0, "4")
	send(1, "5")
	r.line.down.Store(false)
	awaitCopied(r, 5)
}

func TestAMoveKeepsTheLastValueOfAKeyInSeveralPartitions(t *testing.T) {
	t.Parallel()
	site, server := startMoveSite(t)
	s := &linkSite{t: t, machines: []*servertest.Server{server}}
	scatterKeys(s, "old")
	site.move(0, `"copied":10`, "old", "new")
	expectScatteredRows(s, "new")
}
