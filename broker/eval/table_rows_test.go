package eval

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/netpoll"
	"ayder/query"
	"ayder/test/testkit"
)

// ask runs a query, whose token may read no schema. send may be nil.
func (f *tableStore) ask(sql string, send func([]byte) <-chan struct{}) (answer string, err error) {
	statement, err := ParseStatement(sql, nil, 0)
	testkit.Must(f.t, err)
	task := &Task{
		Evaluation: &SQLQuery{Statement: statement, Format: RowsAsJSON, Send: send},
		Began:      netpoll.Now(), Timeout: time.Hour, Progress: func(_, _ uint64) {},
		CheckSchema: func(*engine.Schema) error { return problem.Forbidden },
	}
	for _, source := range statement.Sources() {
		in, err := NewInput(source, f.topic(source.Topic))
		testkit.Must(f.t, err)
		task.Inputs = append(task.Inputs, in)
	}
	pool := NewPool(PoolOptions{Parallel: 1, Started: 1, Queued: 1, NewReader: func() Reader { return f }})
	defer pool.Close()
	err = pool.Do(context.Background(), nil, func(w *Worker) error {
		b, err := task.Run(context.Background(), &f.env, w)
		answer = string(b)
		return err
	})
	return answer, err
}

// putKeys writes the keys from 0 on. They cannot be compacted, and onRead does not see them.
func (f *tableStore) putKeys(n int) {
	f.commit(func(s *engine.Shard, b *record.Batch) (_ any, err error) {
		for i := 0; i < n && err == nil; i++ {
			m := record.Record{HasKey: true, Key: fmt.Append(nil, i), Value: []byte(`{"v":1}`)}
			_, err = s.Produce(b, f.topic("t").Partition(0), &m, engine.ProduceOptions{})
		}
		return nil, err
	})
}

func TestAQueryChecksTheSchemaOfItsKeysBeforeItReadsThem(t *testing.T) {
	f := newTableStore(t)
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		open := func(int) (*record.Batch, error) { return b, nil }
		return s.Schemas().Register(open, &engine.Schema{Type: "avro", Text: `"string"`})
	})
	f.put(0, `{"v":1}`)
	for _, id := range []int{1, 2} {
		_, err := f.ask(fmt.Sprintf("SELECT v FROM t WITH (key_format = 'protobuf', key_schema_id = %d)", id), nil)
		if !errors.Is(err, problem.BadQuery) || !strings.Contains(err.Error(), "key_schema_id: there is no schema") {
			t.Errorf("schema %d: %v", id, err)
		}
	}
}

func TestAScanKeepsNoIndexAliveThatWasDropped(t *testing.T) {
	f := newTableStore(t)
	f.putKeys(1000)
	table := newOpenTable(&f.env, f.topic("t"), new(query.Source), indexUser{})
	table.reader = f
	table.aim()
	_, err := table.Keys()
	testkit.Must(t, err)
	table.close()
	f.env.Tables.makeRoom(func() bool { return f.env.QueryMemory.Used() == 0 })
	if n := table.index.memoryBytes(); n > 0 {
		t.Errorf("it has %d bytes that no budget counts", n)
	}
}

func TestAQueryIsToldToTryAgainOnlyIfOthersHoldItsMemory(t *testing.T) {
	const keys, mib = 40_000, 1 << 20
	f := newTableStore(t)
	f.putKeys(keys)
	f.produceTo("l", 0, timed(0, keys)...)
	f.env.QueryMemory = NewQueryMemory(func() int64 { return 4 * mib })
	other := queryClaim{budget: f.env.QueryMemory}
	other.resize(3 * mib)
	if _, err := f.ask("SELECT count(*) FROM t", nil); !errors.Is(err, problem.Overloaded) {
		t.Errorf("beside another query: %v", err)
	}
	other.release()
	_, err := f.ask("SELECT r.id, count(*), max(r.ts) FROM l r LEFT JOIN TABLE t ON t._key = 0 GROUP BY 1", nil)
	if !errors.Is(err, problem.Truncated) {
		t.Errorf("beside its own index: %v", err)
	}
}

func TestAStreamSendsNoRowAfterALookupHasFailed(t *testing.T) {
	f := newTableStore(t)
	f.env.Memory = 16 << 20
	for id := range 40 {
		f.put(id, padded(1, 100_000))
	}
	f.produceTo("l", 0, timed(0, 40)...)
	for range 40 {
		f.produceTo("l", 0, fmt.Sprintf(`{"id":39,"pad":"%0100000d"}`, 0))
	}
	var sent strings.Builder
	taken := make(chan struct{})
	close(taken)
	_, err := f.ask("SELECT t.v, t.pad, r.pad AS own FROM l r LEFT JOIN TABLE t ON t._key = r.id",
		func(chunk []byte) <-chan struct{} {
			sent.Write(chunk)
			f.damaged = true
			return taken
		})
	if wrong := strings.Count(sent.String(), `"v":null`); !errors.Is(err, problem.Damaged) || wrong > 0 {
		t.Errorf("%d rows lack their partner: %v", wrong, err)
	}
}

// The tombstone is in another partition than the value, which compaction removes for it.
func TestAnIndexStartsOverIfAPurgeHasTakenWhatItHadNotRead(t *testing.T) {
	f := newTableStore(t)
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) { return s.Catalogue().GrowTopic(b, []byte("t"), 2) })
	f.put(0, `{"v":1}`)
	f.put(1, `{"v":2}`)
	const sql = "SELECT sum(v) AS s FROM t"
	_, err := f.ask(sql, nil)
	testkit.Must(t, err)
	f.putInto(1, 0, "")
	f.written[f.topic("t").Partition(0).Stream()][0].removed = true
	f.commit(func(s *engine.Shard, b *record.Batch) (any, error) {
		return s.Floors().CutBefore(b, f.topic("t").Partition(1), engine.Mark{Offset: 1})
	})
	if answer, err := f.ask(sql, nil); !strings.Contains(answer, `{"s":2}`) {
		t.Errorf("%s%v", answer, err)
	}
}

func TestQueriesShareAnIndexWhileItChangesAndIsDropped(t *testing.T) {
	const keys = 100
	f := newTableStore(t)
	f.putKeys(keys)
	var queries sync.WaitGroup
	for range 3 {
		queries.Go(func() {
			for range 10 {
				answer, err := f.ask("SELECT sum(b.v) AS s FROM t a JOIN TABLE t b ON b._key = a._key", nil)
				if !strings.Contains(answer, fmt.Sprintf(`{"s":%d}`, keys)) {
					t.Errorf("%s%v", answer, err)
				}
				f.env.Tables.Close()
			}
		})
	}
	for range 20 {
		f.putKeys(keys / 2)
	}
	queries.Wait()
	f.env.Tables.Close()
	if f.env.QueryMemory.Used() > 0 {
		t.Errorf("%d bytes are left", f.env.QueryMemory.Used())
	}
}
