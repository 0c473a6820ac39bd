//go:build sim

package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"ayder/broker"
	"ayder/client"
)

// retain is a writer whose topics delete by size, by age, on request, and what their queue group has finished.
func retain(w *world) {
	w.main.newWriter("retention", func(w *writer) {
		w.create("bulk", 1, retention, fmt.Sprintf(`,"max_bytes":%d`, w.large(bulkBytes)))
		w.create("brief", 1, retention, fmt.Sprintf(`,"ttl_ms":%d`, briefTTL.Milliseconds()))
		w.create("jobs", 1, retention, `,"retain":"unfinished"`)
		w.site.do("PUT", "/broker/queues/"+w.named("jobs")+"/q", `{"lease_ms":3000,"max_attempts":0,"backoff_ms":1}`)
		w.followed = []string{"keep", "brief"}
	}, func(w *writer) {
		switch n := rand.N(100); {
		case n < 20:
			w.produceBulk()
		case n < 35:
			w.produceBrief()
		case n < 39:
			w.produceLines("keep", rand.N(2))
		case n < 60:
			w.produce("keep", rand.N(2), w.upTo(3000))
		case n < 75:
			w.produce("jobs", 0, w.upTo(w.large(8000)))
		case n < 92:
			w.finishJobs()
		case n < 96:
			w.atomic(w.changeValue(), w.commit())
		default:
			w.deleteBefore("keep", rand.N(2))
		}
	})
}

// produceBulk lets all go but half of what the topic keeps. Retention cuts at marks, so a message that fits may go.
func (w *writer) produceBulk() {
	m := w.upTo(w.large(200_000))
	size := m.size
	for _, earlier := range slices.Backward(w.now.partition("bulk", 0).messages) {
		size += earlier.size
		if size > w.large(bulkBytes)/2 {
			earlier.mayGoFrom(time.Now())
		}
	}
	w.produce("bulk", 0, m)
}

func (w *writer) produceBrief() {
	m := w.upTo(w.large(8000))
	m.mayGoFrom(m.sent.Add(briefTTL - 10*time.Millisecond)) // its batch may have been opened before it was sent
	if w.expects(clockFaults...) {
		m.mayGoFrom(m.sent)
	}
	w.produce("brief", 0, m)
}

func (w *writer) finishJobs() {
	var taken struct {
		Messages []struct {
			Offset         int
			Value, Receipt string
		}
	}
	if err := call(w.client, "POST", "/broker/queues/"+w.named("jobs")+"/q/take", "", &taken); err != nil {
		w.note("%s: %v", w.name, err)
	}
	for _, job := range taken.Messages {
		all, m := w.now.partition("jobs", 0).messages, w.identify([]byte(job.Value))
		if w.now.finished[job.Offset] || job.Offset >= len(all) || all[job.Offset] != m {
			w.found("job %d of %s is finished, or is not %v", job.Offset, w.name, m)
		}
		m.mayGoFrom(time.Now())
		ack := client.AckOp(client.Job{Record: client.Record{Topic: w.named("jobs")}, Group: "q", Receipt: job.Receipt})
		w.atomic(change{ack, func(s *state) { s.finished[job.Offset] = true }},
			w.changeValue(), w.append("keep", 0, w.upTo(20)))
	}
}

// compact is a writer with compacted topics, and with some that come and go.
func compact(w *world) {
	w.main.newWriter("compaction", func(w *writer) {
		w.create("graves", 1, keepsTombstones, "")
		w.setCompaction("graves", fmt.Sprintf(`true,"tombstone_ms":%d,"dirty_ratio":0.01`, graveMs))
		w.create("table", 2, pick(compacted, oftenCompacted), "")
		w.compactTable()
		w.create("split", splitPartitions, compacted, "")
		w.setCompaction("split", `true,"tombstone_ms":1500,"max_lag_ms":10000`)
		w.followed = []string{"table"}
		w.filterTable("split")
	}, func(w *writer) {
		switch n := rand.N(100); {
		case n < 20:
			w.atomic(w.changeSplitRow())
		case n < 50:
			w.atomic(w.changeRow(), w.changeRow())
		case n < 75:
			w.atomic(w.changeValue(), w.changeRow(), w.append("keep", 0, w.upTo(200)))
		case n < 77:
			w.deleteBefore("table", rand.N(2))
		case n < 80:
			m := w.upTo(1)
			m.key, m.null = fmt.Sprint(m.id), true
			w.atomic(w.append("graves", 0, m))
		case n < 81 && w.now.topics["table"].policy == oftenCompacted:
			w.setCompaction("table", "false")
		case n < 84:
			w.compactTable()
		default:
			w.useScratchTopic()
		}
	})
}

func (w *writer) setCompaction(topic, settings string) {
	w.do("POST", "/broker/topics/"+w.named(topic)+"/compaction", `{"compact":`+settings+`}`, func(*state) {}, nil)
}

func (w *writer) compactTable() {
	w.setCompaction("table", `true,"tombstone_ms":1500,`+pick(`"dirty_ratio":0.1`, `"max_lag_ms":60000`))
}

func (w *writer) changeRow() change {
	m := w.upTo(w.large(pick(6000, 6000, 100_000)))
	key, p := w.someKey()
	m.key, m.null = key, oneIn(3)
	return w.append("table", p, m)
}

const splitPartitions = 3

// changeSplitRow writes a key to any partition. Half of its tombstones name none, and so delete it in all.
func (w *writer) changeSplitRow() change {
	m := w.upTo(200)
	m.key, _ = w.someKey()
	if m.null = oneIn(2); !m.null || oneIn(2) {
		return w.append("split", rand.N(splitPartitions), m)
	}
	home := w.append("split", int(broker.PartitionOfKey([]byte(m.key), splitPartitions)), m)
	return change{client.ProduceOp(w.named("split"), m.forClient()), func(s *state) {
		for _, p := range s.topics["split"].partitions {
			if at, has := p.newest(0)[m.key]; has && !p.messages[at].null {
				p.messages[at].superseded, p.messages[at].deleted = true, true
			}
		}
		home.apply(s)
	}}
}

// useScratchTopic creates, fills or deletes a topic whose name is never used again.
func (w *writer) useScratchTopic() {
	name := fmt.Sprint("scratch", w.scratch)
	switch {
	case w.now.topics[name] == nil: // no key repeats, so compaction may remove nothing
		w.create(name, 1, keepsAll, pick("", `,"compact":true`))
	case oneIn(5):
		w.do("DELETE", "/broker/topics/"+w.named(name), "", func(s *state) { s.deleteTopic(name) }, nil)
		w.scratch++
	default:
		m := w.upTo(w.large(30_000))
		m.key = fmt.Sprint(m.id)
		w.atomic(w.append(name, 0, m))
	}
}

// watchKeys is a writer of keys, and two programs that watch them. Those must see each change, or be told to forget
// all, and must end with the keys that there are.
func watchKeys(w *world) {
	owner := w.main.newWriter("keys", func(*writer) {}, func(w *writer) { w.atomic(w.changeValue()) })
	for i := range 2 {
		values, name := map[string]*message{}, fmt.Sprint("watcher", i+1)
		w.main.run(name, func(c *client.Client) error {
			versions := map[string]uint64{}
			for change, err := range c.KV(owner.named("kv")).Watch(ctx, "") {
				if err != nil {
					return err
				}
				if last := versions[change.Key]; last > 0 && change.CAS != last+1 {
					w.found("%s sees the key %s go from version %d to %d", name, change.Key, last, change.CAS)
				}
				switch change.Kind {
				case client.Put:
					values[change.Key], versions[change.Key] = w.identify(change.Value), change.CAS
				case client.Delete:
					delete(values, change.Key)
					delete(versions, change.Key)
				case client.Reset:
					clear(values)
					clear(versions)
				}
			}
			return nil
		})
		w.atEnd(name, func() error { return owner.compare(&state{values: owner.now.values}, &state{values: values}) })
	}
}
