//go:build linux && !race

package differential

// A sample of the random statements goes through a real server, as queries and as pipelines.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

type sqlServer struct{ *testkit.Client }

func startWith(t *testing.T, d *dataset) sqlServer {
	s := sqlServer{startServer(t)}
	for _, of := range topics {
		s.MustDo(t, "POST", "/broker/topics",
			fmt.Sprintf(`{"name":%q,"partitions":%d,"compact":%v}`, of.name, of.partitions, of.compacted))
	}
	s.MustDoMany(t, len(d.records), "POST", func(i int) (target, body string) {
		r := d.records[i]
		target = fmt.Sprintf("/broker/topics/%s/produce?partition=%d&ts_ms=%d", r.TopicName, r.Partition, r.TimeMs)
		if r.HasKey {
			target += "&key=" + url.QueryEscape(string(r.Key))
		}
		if r.Tombstone {
			target += "&null=1"
		}
		return target, string(r.Value)
	})
	return s
}

func (s sqlServer) send(text string, params []json.RawMessage) (lines []string, err error) {
	request, _ := json.Marshal(map[string]any{"sql": text, "params": append([]json.RawMessage{}, params...)})
	var response struct {
		Rows      []json.RawMessage
		Truncated bool
	}
	if err = s.Call("POST", "/broker/sql?timeout_ms=30000", request, &response); err == nil && response.Truncated {
		err = fmt.Errorf("%s is truncated", text)
	}
	for _, r := range response.Rows {
		lines = append(lines, string(r))
	}
	return lines, err
}

// lacksPartition tells the refusal of a pipeline with _partition = n beyond its topic's partitions.
func lacksPartition(err error) bool {
	return err != nil && strings.Contains(err.Error(), "unknown_partition")
}

func TestServedStatementsAreThoseOfSQLite(t *testing.T) {
	t.Parallel()
	var server sqlServer
	other := sqliteEngine{openSQLite(t)}
	r := trial{count: testkit.BriefOrLong[uint64](300, 3000), onlyPortable: true}
	r.load = func(d *dataset) {
		server = startWith(t, d)
		other.load(t, d)
	}
	r.check = func(s *statement) (int, string) {
		lines, err := server.send(s.texts[ayder], s.params)
		if err != nil {
			return 0, err.Error()
		}
		want, err := other.run(s)
		if err != nil && tooLarge.MatchString(err.Error()) {
			return -1, ""
		} else if err != nil {
			return 0, "SQLite: " + err.Error()
		}
		return len(lines), s.difference(s.readRows(lines), want)
	}
	r.run(t)
}

// withLastMessages adds to each partition of the streams a message of an hour later, which closes all other windows.
func (d *dataset) withLastMessages() *dataset {
	more := &dataset{records: slices.Clone(d.records)}
	at := d.start.Add(time.Hour)
	for _, of := range topics {
		for partition := 0; partition < of.partitions && !of.compacted; partition++ {
			var r record
			r.TopicName, r.Partition = of.name, uint32(partition)
			r.TimeMs = uint64(at.UnixMilli())
			r.Value = fmt.Appendf(nil, `{"ts":%q,"ms":%d}`, at.Format(time.RFC3339), r.TimeMs)
			more.records = append(more.records, r)
		}
	}
	return more
}

// awaitRows reads a pipeline's output until it has all of least. It must not have more than most.
func (s sqlServer) awaitRows(name string, of *statement, least, most []row) string {
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(2 * time.Millisecond) {
		lines, err := s.send("SELECT * FROM "+name, nil)
		if err != nil {
			return err.Error()
		}
		got := of.readRows(lines)
		if extra := of.without(got, most); extra != nil {
			return fmt.Sprint("the pipeline has written ", extra)
		}
		lacking := of.without(least, got)
		if lacking == nil {
			return ""
		}
		if time.Now().After(deadline) {
			description, _ := s.Get("/broker/pipelines/" + name)
			return fmt.Sprintf("the pipeline has not written %v: %s", lacking, description.Body)
		}
	}
}

// A pipeline may also write rows of the last messages, so its rows lie between those of two queries.
func TestServedPipelinesAreTheirQueries(t *testing.T) {
	t.Parallel()
	var server sqlServer
	var data *dataset
	r := trial{count: testkit.BriefOrLong[uint64](200, 2000)}
	r.load = func(d *dataset) { data, server = d, startWith(t, d.withLastMessages()) }
	r.check = func(s *statement) (int, string) {
		if s.asPipeline == "" || s.lateness == lifetime {
			return -1, ""
		}
		name := fmt.Sprint("p", r.checked+r.refused) // a refused query leaves the topic of its pipeline
		_, err := server.send(s.createPipeline(name), s.params)
		if lacksPartition(err) || (err != nil && endsPipeline(err)) {
			return -1, ""
		} else if err != nil {
			return 0, err.Error()
		}
		defer server.MustDo(t, "POST", "/broker/sql", "DROP PIPELINE "+name)
		least, _, err := data.query(s.perWindows, s.params)
		most, served := server.send(s.perWindows, s.params)
		if err = cmp.Or(err, served); err != nil {
			return 0, err.Error()
		}
		return len(least), server.awaitRows(name, s, s.readRows(least), s.readRows(most))
	}
	r.run(t)
}
