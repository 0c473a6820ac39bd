package eval

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// wideAvro is a schema of 500 fields, and a message of it.
func wideAvro() (schema, message string) {
	var fields []string
	for i := range 500 {
		fields = append(fields, fmt.Sprintf(`{"name":"f%d","type":["null","string"]}`, i))
	}
	return `{"type":"record","name":"R","fields":[` + strings.Join(fields, ",") + `]}`, string(make([]byte, 500))
}

func (f *store) registerAvro(text string) {
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		open := func(int) (*record.Batch, error) { return b, nil }
		return s.Schemas().Register(open, &engine.Schema{Type: "avro", Text: text})
	})
}

func TestWhatPipelinesKeepBetweenTurnsIsWithinTheBudget(t *testing.T) {
	testkit.Slow(t)
	if !testkit.OwnProcess(t) {
		return
	}
	const limit, pipelines = 1 << 20, 12
	const long, small = "length(lpad(l.s, 400000, 'x'))", `{"id":1,"s":"a","ts":1}`
	const window = "TUMBLE(ts, INTERVAL '1 second')"
	avroSchema, avro := wideAvro()
	large := fmt.Sprintf(`{"id":1,"text":"%s"}`, strings.Repeat("x", 400_000))
	for _, c := range []struct {
		what, sql string
		messages  []string
		table     string
		pending   bool // it has one turn, and not all until it is idle
	}{
		{what: "computed text", sql: "SELECT " + long + " AS n FROM l", messages: []string{small}},
		{what: "a row", sql: "SELECT " + strings.Repeat("s,", 40) + "id FROM l", messages: []string{
			fmt.Sprintf(`{"s":"%s"}`, strings.Repeat("x", 10_000)),
		}},
		{what: "a released page", sql: "SELECT id FROM l", messages: []string{large}},
		{what: "a schema", sql: "SELECT f1 FROM l", messages: []string{
			string(binary.BigEndian.AppendUint32([]byte{0}, 1)) + avro,
		}},
		{what: "a table's page", sql: "SELECT t.id FROM l JOIN TABLE t ON t._key = l.id", table: large},
		{
			what: "a side of a join", messages: []string{small},
			sql: "SELECT l.id FROM l JOIN dead r ON r.id = " + long +
				" AND r.ts BETWEEN l.ts AND l.ts + INTERVAL '1 second'",
		},
		{
			what: "a closed window", messages: []string{small, `{"ts":5000}`},
			sql: "SELECT " + long + " AS n FROM l GROUP BY s, " + window,
		},
		{
			what: "pending rows", messages: []string{small, `{"id":2,"s":"a","ts":1}`, `{"ts":5000}`}, pending: true,
			sql: "SELECT " + long + " AS n, lpad(s, 120000, 'x') AS p FROM l GROUP BY id, s, " + window,
		},
	} {
		f := newTableStore(t)
		f.env.BufferMemory, f.env.StepBytesMax = NewStateMemory(limit), 900<<10
		f.registerAvro(avroSchema)
		topics := []string{"l"}
		if strings.Contains(c.sql, "dead") {
			topics = append(topics, "dead")
		}
		var all []*stepper
		for i := range pipelines {
			s := f.pipeline(fmt.Sprint("p", i), statement(c.sql), topics...)
			s.worker.readers[0], s.releaseAfter = f, 1<<62
			s.drain()
			all = append(all, s)
		}
		if c.table != "" {
			f.put(1, c.table)
		} else {
			f.produceTo("l", 0, c.messages...)
		}
		for _, s := range all {
			if !c.pending {
				s.drain()
			} else if err := s.once().Err; err != nil || !s.pending() {
				t.Fatalf("%s: there are none; error %v", c.what, err)
			}
			s.rows = nil
		}
		with := liveBytes()
		for _, s := range all {
			s.Executor = nil
		}
		if held := with - liveBytes(); held > 2*limit {
			t.Errorf("%s: %d bytes are held, the limit is %d", c.what, held, limit)
		}
		runtime.KeepAlive(all)
	}
}

func TestTheSchemaOfADefinitionCountsLikeState(t *testing.T) {
	avroSchema, avro := wideAvro()
	f := newStore(t, 1, "l")
	f.env.StateMemory = NewStateMemory(600 << 10)
	f.registerAvro(avroSchema)
	f.produceTo("l", 0, avro)
	what := statement("SELECT f1 FROM l WITH (format = 'avro', schema_id = 1)")
	first, second := f.pipeline("a", what, "l"), f.pipeline("b", what, "l")
	first.drain()
	if _, short := second.run().Err.(*MemoryShortage); !short {
		t.Errorf("a second schema fits beside one of %d bytes", first.claim.bytes)
	}
	first.Close()
	second.restart()
	second.drain()
	if len(second.rows) != 1 {
		t.Errorf("it has written %q", second.rows)
	}
}
