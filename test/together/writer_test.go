package together

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
)

const (
	bulkBytes    = 600_000          // that the topic "bulk" keeps
	briefTTL     = 20 * time.Second // of the topic "brief"
	largestBytes = 450 << 10
	graveMs      = 100 * 24 * 60 * 60 * 1000 // longer than any trial, and shorter than the clock's jump
)

// writer owns some topics and a namespace, and repeats each request until it knows the outcome. One goroutine at a time
// writes with it.
type writer struct {
	*report
	id      int
	random  *rand.Rand
	client  *cluster.Client
	history history
	now     *model

	seq, keysUsed, scratch int
	restored               bool // the nodes have gone back
}

// change is an operation of an atomic request.
type change struct {
	text  string
	apply func(*model)
}

func (w *writer) name(what string) string { return fmt.Sprintf("w%d.%s", w.id, what) }

func (w *writer) message(size int) message {
	w.seq++
	return message{writer: w.id, seq: w.seq, size: size}
}

func (w *writer) upTo(size int) message { return w.message(1 + w.random.IntN(size)) }

// do returns false if the request has had no effect, or the trial is over.
func (w *writer) do(method, target, body string, apply func(*model)) (r testkit.Response, done bool) {
	w.history.begin()
	tries := 0
	if w.ctx.Err() != nil || testkit.Poll(w.ctx, func() bool {
		var err error
		r, err = w.client.Try(method, target, []byte(body))
		tries++
		if err == nil && w.restored && r.ErrorCode() == "diverged" {
			w.readAsGroup()
			return false
		}
		return err == nil
	}) != nil {
		return r, false
	}
	switch {
	case r.ErrorCode() == "stale_receipt": // its lease has ended
		apply = nil
	case r.Status/100 != 2 && (r.Status != http.StatusNotFound || method != "DELETE" || tries == 1):
		w.failf("%s %s %.200s is refused: %s", method, target, body, &r)
		return r, false
	}
	index, _ := strconv.ParseUint(r.Header.Get("Ayder-Batch-Id"), 10, 64) // at least that of the write, or none
	var named testkit.Append
	w.history.end(index, tries == 1 && r.JSON(&named) == nil && named.BatchID == index, apply)
	if apply != nil {
		apply(w.now)
		w.counts.add("writes acknowledged", 1)
	}
	return r, apply != nil
}

func (w *writer) setUp() {
	w.create("keep", 2, keepsAll, "")
	w.create("done", 1, keepsAll, "")
	w.create("bulk", 1, bySize, fmt.Sprintf(`,"max_bytes":%d`, bulkBytes))
	w.create("brief", 1, byAge, fmt.Sprintf(`,"ttl_ms":%d`, briefTTL.Milliseconds()))
	w.create("jobs", 1, finishedJobs, `,"retain":"unfinished"`)
	w.do("PUT", "/broker/queues/"+w.name("jobs")+"/q", `{"lease_ms":3000,"max_attempts":0,"backoff_ms":1}`,
		func(m *model) { m.hasQueue = true })
	w.create("graves", 1, keepsTombstones, "")
	w.compact("graves", fmt.Sprintf(`true,"tombstone_ms":%d,"dirty_ratio":0.01`, graveMs))
	if w.id == 1 {
		w.create("table", 2, oftenCompacted, "")
	} else {
		w.create("table", 2, compacted, "")
		w.compactTable()
	}
	w.produce("done", 0, w.upTo(100)) // so the oldest segment always has something to lose
	w.bury()
}

func (w *writer) create(name string, partitions int, p policy, settings string) {
	body := fmt.Sprintf(`{"name":%q,"partitions":%d%s}`, w.name(name), partitions, settings)
	w.do("POST", "/broker/topics", body, func(m *model) { m.topics[name] = &topic{p, make([]partition, partitions)} })
}

func (w *writer) compact(topic, settings string) {
	w.do("POST", "/broker/topics/"+w.name(topic)+"/compaction", `{"compact":`+settings+`}`, func(*model) {})
}

func (w *writer) compactTable() {
	w.compact("table", `true,"tombstone_ms":1500,`+pick(w.random, `"dirty_ratio":0.1`, `"max_lag_ms":600000`))
}

// step makes a request or two, chosen at random.
func (w *writer) step() {
	switch n := w.random.IntN(100); {
	case n < 15:
		w.produce("bulk", 0, w.upTo(200_000))
	case n < 20:
		w.produce("brief", 0, w.upTo(8000))
	case n < 27:
		w.produce("keep", w.random.IntN(2), w.upTo(3000))
	case n < 37:
		w.produce("jobs", 0, w.upTo(8000))
	case n < 55:
		w.atomic(w.changeRow(), w.changeRow())
	case n < 70:
		w.atomic(w.changeValue(), w.changeRow(), w.append("keep", 0, w.upTo(200)))
	case n < 82:
		w.finishJobs()
	case n < 85:
		w.atomic(w.changeValue(), w.commit())
	case n < 87:
		w.deleteBefore(pick(w.random, "keep", "keep", "table"), w.random.IntN(2))
	case n < 89:
		w.bury()
	case n < 90 && w.id == 1:
		w.compact("table", "false")
	case n < 92 && w.id == 1:
		w.compactTable()
	default:
		w.useScratchTopic()
	}
}

func (w *writer) produce(topic string, p int, m message) {
	target := fmt.Sprintf("/broker/topics/%s/produce?partition=%d&idempotency_key=%d", w.name(topic), p, m.seq)
	r, done := w.do("POST", target, m.value(), w.append(topic, p, m).apply)
	if !done {
		return
	}
	var a testkit.Append
	if want := len(w.now.partition(topic, p).messages) - 1; r.JSON(&a) != nil || a.Offset != uint64(want) {
		w.failf("%s: %s, want offset %d", target, &r, want)
	}
}

func (w *writer) atomic(changes ...change) {
	var texts []string
	for _, c := range changes {
		texts = append(texts, c.text)
	}
	w.seq++
	body := fmt.Sprintf(`{"idempotency_key":"%d-%d","ops":[%s]}`, w.id, w.seq, strings.Join(texts, ","))
	w.do("POST", "/broker/atomic", body, func(m *model) {
		for _, c := range changes {
			c.apply(m)
		}
	})
}

func (w *writer) append(topic string, p int, msg message) change {
	fields := fmt.Sprintf(`"value":%q`, msg.value())
	if msg.null {
		fields = `"null":true`
	}
	if msg.key != "" {
		fields += fmt.Sprintf(`,"key":%q`, msg.key)
	}
	text := fmt.Sprintf(`{"produce":{"topic":%q,"partition":%d,%s}}`, w.name(topic), p, fields)
	return change{text, func(m *model) { m.partition(topic, p).messages = append(m.partition(topic, p).messages, msg) }}
}

func (w *writer) put(key string, value message) change {
	text := fmt.Sprintf(`{"put":{"namespace":%q,"key":%q,"value":%q}}`, w.name("kv"), key, value.value())
	return change{text, func(m *model) {
		m.deleteValue(key)
		m.values[key] = value
	}}
}

// someKey moves on, so that a tombstone or a deletion is often a key's last word.
func (w *writer) someKey() (key string, partition int) {
	w.keysUsed++
	n := w.keysUsed/25 + w.random.IntN(12)
	return "k" + strconv.Itoa(n), n % 2
}

func (w *writer) changeRow() change {
	m := w.upTo(6000)
	key, p := w.someKey()
	m.key, m.null = key, w.random.IntN(2) == 0
	return w.append("table", p, m)
}

func (w *writer) changeValue() change {
	key, _ := w.someKey()
	if _, there := w.now.values[key]; !there || w.random.IntN(2) == 0 {
		return w.put(key, w.upTo(4000))
	}
	text := fmt.Sprintf(`{"delete":{"namespace":%q,"key":%q}}`, w.name("kv"), key)
	return change{text, func(m *model) { m.deleteValue(key) }}
}

func (w *writer) commit() change {
	offset := len(w.now.partition("keep", 1).messages)
	text := fmt.Sprintf(`{"commit":{"topic":%q,"group":%q,"partition":1,"offset":%d}}`,
		w.name("keep"), w.name("group"), offset)
	return change{text, func(m *model) { m.committed = offset }}
}

// readAsGroup lets commit succeed after a restore. A group that has read nothing on a node may not commit beyond that.
func (w *writer) readAsGroup() {
	target := fmt.Sprintf("/broker/consume/%s/%s/1?limit=1&consistency=leader", w.name("keep"), w.name("group"))
	_, _ = w.client.Try("GET", target, nil) // if it fails, the commit is refused again
}

// bury writes a tombstone that must stay.
func (w *writer) bury() {
	m := w.message(0)
	m.key, m.null = strconv.Itoa(m.seq), true
	w.atomic(w.append("graves", 0, m))
}

func (w *writer) finishJobs() {
	var taken struct {
		Messages []struct {
			Offset         int
			Value, Receipt string
		}
	}
	r, _ := w.do("POST", "/broker/queues/"+w.name("jobs")+"/q/take", "", nil)
	if r.JSON(&taken) != nil {
		return // the trial is over
	}
	for _, job := range taken.Messages {
		all := w.now.partition("jobs", 0).messages
		if w.now.finished[job.Offset] || job.Offset >= len(all) || job.Value != all[job.Offset].value() {
			w.failf("job %d of %s is finished, or has another value: %.30q", job.Offset, w.name("jobs"), job.Value)
		}
		text := fmt.Sprintf(`{"ack":{"topic":%q,"group":"q","receipt":%q}}`, w.name("jobs"), job.Receipt)
		ack := change{text, func(m *model) { m.finished[job.Offset] = true }}
		w.atomic(ack, w.changeValue(), w.append("done", 0, w.upTo(20)))
	}
}

func (w *writer) deleteBefore(topic string, i int) {
	p := w.now.partition(topic, i)
	w.deleteUpTo(topic, i, p.floor+(len(p.messages)-p.floor)/3)
}

func (w *writer) deleteUpTo(topic string, i, floor int) {
	if floor > w.now.partition(topic, i).floor {
		body := fmt.Sprintf(`{"topic":%q,"partition":%d,"before_offset":%d}`, w.name(topic), i, floor)
		w.do("POST", "/broker/delete-before", body, func(m *model) { m.partition(topic, i).floor = floor })
	}
}

// useScratchTopic creates, fills or deletes a topic whose name is never used again.
func (w *writer) useScratchTopic() {
	name := "scratch" + strconv.Itoa(w.scratch)
	switch {
	case w.now.topics[name] == nil: // no key repeats, so compaction may remove nothing
		w.create(name, 1, keepsAll, pick(w.random, "", `,"compact":true`))
	case w.random.IntN(5) == 0:
		w.do("DELETE", "/broker/topics/"+w.name(name), "", func(m *model) { m.deleteTopic(name) })
		w.scratch++
	default:
		m := w.upTo(30_000)
		m.key = strconv.Itoa(m.seq)
		w.atomic(w.append(name, 0, m))
	}
}
