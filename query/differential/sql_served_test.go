//go:build linux && !race

package differential

// A sample of the random statements goes through a real server, as queries and as pipelines.

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/server/servertest"
	"ayder/test/testkit"
)

type sqlServer struct {
	*testkit.Client
	machine *servertest.Server
}

func startWith(t *testing.T, records []record) sqlServer {
	s := sqlServer{machine: servertest.Start(t, servertest.Options{})}
	s.Client = s.machine.Connect(t)
	for _, of := range topics {
		s.MustDo(t, "POST", "/broker/topics",
			fmt.Sprintf(`{"name":%q,"partitions":%d,"compact":%v}`, of.name, of.partitions, of.compacted))
	}
	s.produce(t, records)
	return s
}

func (s sqlServer) produce(t *testing.T, records []record) {
	usual := s.Header
	for _, r := range records {
		target := fmt.Sprintf("/broker/topics/%s/produce?partition=%d&ts_ms=%d", r.TopicName, r.Partition, r.TimeMs)
		if r.HasKey {
			target += "&key=" + url.QueryEscape(string(r.Key))
		}
		if r.Tombstone {
			target += "&null=1"
		}
		for _, h := range r.Headers {
			s.Header += fmt.Sprintf("X-Ayder-H-%s: %s\r\n", h.Name, h.Value)
		}
		s.MustDo(t, "POST", target, string(r.Value))
		s.Header = usual
	}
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
	r := trial{count: testkit.BriefOrLong[uint64](200, 3000), onlyPortable: true}
	r.load = func(d *dataset) {
		server = startWith(t, d.records)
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

// lastMessages has one for each partition of the streams, of an hour later, which closes all other windows.
// Those that go by born take ninety years.
func (d *dataset) lastMessages() (all []record) {
	at := d.start.Add(time.Hour)
	for _, of := range topics {
		for partition := 0; partition < of.partitions && !of.compacted; partition++ {
			var r record
			r.TopicName, r.Partition = of.name, uint32(partition)
			r.TimeMs = uint64(at.UnixMilli())
			r.Value = fmt.Appendf(nil, `{"id":%d,"ts":%q,"ms":%d,"born":%q,"lines":[{"no":0,"ts":%[2]q}]}`,
				len(d.records)+len(all), at.Format(time.RFC3339), r.TimeMs, at.AddDate(90, 0, 0).Format(time.RFC3339))
			all = append(all, r)
		}
	}
	return all
}

const patience = time.Minute

// awaitRows reads a pipeline's output until it has all of least. It must not have more than most.
func (s sqlServer) awaitRows(name string, of *statement, least, most []row) string {
	for deadline := time.Now().Add(patience); ; time.Sleep(2 * time.Millisecond) {
		lines, err := s.send("SELECT * FROM "+name, nil)
		if err != nil {
			return err.Error()
		}
		got := of.readRows(lines)
		extra, lacking := of.without(got, most), of.without(least, got)
		if extra == nil && lacking == nil {
			return ""
		}
		if extra != nil || time.Now().After(deadline) {
			description, _ := s.Get("/broker/pipelines/" + name)
			return fmt.Sprintf("the pipeline has written %v, and not %v: %s", extra, lacking, description.Body)
		}
	}
}

// produceWithEnds ends the server between some portions of the messages, and starts it again. Its pipelines are then
// anywhere in the last portion.
func (s *sqlServer) produceWithEnds(t *testing.T, rng *rand.Rand, records []record) {
	for portion := range slices.Chunk(records, len(records)/5+1) {
		s.produce(t, portion)
		time.Sleep(pick[time.Duration](rng, 0, 1, 20, 100) * time.Millisecond)
		m := s.machine
		testkit.Must(t, pick(rng, m.Kill, m.Kill, m.PowerCut, m.Stop)())
		m.Start()
		s.Client = m.Connect(t)
	}
}

// The pipelines of a dataset run together. One may also write rows of the last messages, so its rows lie between those
// of two queries.
func TestServedPipelinesAreTheirQueriesAfterKills(t *testing.T) {
	t.Parallel()
	var server sqlServer
	var data *dataset
	var running map[*statement][]row
	name := func(s *statement) string { return fmt.Sprint("p", s.seed) }
	isOfTable := func(r record) bool { return slices.Contains(lookupTables, r.TopicName) }
	r := trial{count: statementCount(150, 1500, 10_000), wanted: pipelineClauses}
	if !testkit.All() {
		r.wanted = []string{
			"WITH", "nested subquery", "UNION ALL", "groups in a subquery", "row_number", "frame", "WITH ORDINALITY",
			"live totals",
		}
	}
	r.load = func(d *dataset) {
		data, running = d, map[*statement][]row{}
		server = startWith(t, slices.DeleteFunc(slices.Clone(d.records), func(r record) bool { return !isOfTable(r) }))
	}
	r.check = func(s *statement) (int, string) {
		if live := *s; live.goLive(data) == "" && !live.holdsRows { // or the last messages would be in some rows
			*s = live
		}
		if s.asPipeline == "" {
			return -1, ""
		}
		if strings.Contains(s.options, lifetime) {
			if s.tables > 1 { // another may go by ts, for which the last messages come too soon
				return -1, ""
			}
			s.options = strings.TrimSuffix(s.options, ")") + ", max_ahead = INTERVAL '5200 weeks')"
		}
		least, _, err := data.query(s.perWindows, s.params)
		if err == nil {
			_, err = server.send(s.createPipeline(name(s)), s.params)
		}
		if lacksPartition(err) || (err != nil && endsPipeline(err)) {
			return -1, ""
		} else if err != nil {
			return 0, err.Error()
		}
		running[s] = s.readRows(least)
		return len(least), ""
	}
	r.unload = func() {
		defer func() { testkit.Must(t, server.machine.Kill()) }()
		if len(running) == 0 {
			return
		}
		rng := rand.New(rand.NewPCG(uint64(len(running)), 5))
		streamed := slices.DeleteFunc(slices.Clone(data.records), isOfTable)
		server.produceWithEnds(t, rng, append(streamed, data.lastMessages()...))
		for s, least := range running {
			most, err := server.send(s.perWindows, s.params)
			problem := fmt.Sprint(err)
			if err == nil && s.live {
				problem = server.awaitTable(name(s), s, s.readRows(most))
			} else if err == nil {
				problem = server.awaitRows(name(s), s, least, s.readRows(most))
			}
			if problem != "" && !refusedText.MatchString(problem) {
				t.Error(s.failure(problem))
			}
		}
	}
	r.run(t)
}
