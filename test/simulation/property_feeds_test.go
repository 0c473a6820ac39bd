//go:build sim

package simulation

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/broker"
	"ayder/client"
)

// timing is where the event time of a chain's input comes from.
type timing string

const (
	serverStamps   timing = "the server's stamps"
	producerStamps timing = "the producer's stamps"
	fieldTimes     timing = "a field"
)

const (
	silentMax  = 2*time.Second - 100*ms // for which a partition is surely waited for
	closerName = "closer"               // the group of the messages that close the last windows
)

// feed is the input of a chain: a topic or a pattern, and its producer.
type feed struct {
	*chain
	table string // in FROM
	lanes []*lane
	kafka *kgo.Client // nil: it uses HTTP
	sales []*sale     // in the order in which they were sent
	sends int
}

// lane is a partition of a feed.
type lane struct {
	topic     string
	partition int
	key       []byte
	lag       time.Duration // by which its times are behind; negative: ahead
	lastMs    int64
}

// sale is a message of a feed.
type sale struct {
	lane         *lane
	group        string
	amount       int
	kept         bool // by the chain's filters
	ms           int64
	batch        int // that is stored at once
	sent, stored time.Time
}

func (c *chain) newFeed(name string) *feed {
	f, topics := &feed{chain: c, table: strconv.Quote(name)}, []string{name}
	if oneIn(3) {
		f.table, topics = strconv.Quote(name+".*"), []string{name + ".x", name + ".y"}
	}
	for _, topic := range topics {
		partitions := pick(1, 2, 3, 8/len(topics))
		c.createTopic(topic, partitions)
		for i := range partitions {
			f.lanes = append(f.lanes, &lane{topic: topic, partition: i, key: keyOf(i, partitions)})
		}
	}
	if c.timing != serverStamps && oneIn(2) {
		for _, l := range f.lanes {
			l.lag = pick(0, 0, 700*ms, 8*time.Second, 45*time.Second, -3*time.Second)
		}
	}
	if c.timing != serverStamps && oneIn(3) {
		var err error
		linger := kgo.ProducerLinger(pick(100*ms, 600*ms))
		f.kafka, err = c.kafkaClient(linger, kgo.RecordPartitioner(kgo.ManualPartitioner()))
		c.must("a Kafka client", err)
	}
	c.feeds = append(c.feeds, f)
	c.note("%s has %d partitions; lags: %v; Kafka: %v", f.table, len(f.lanes), f.lags(), f.kafka != nil)
	return f
}

func keyOf(partition, partitions int) []byte {
	for i := 0; ; i++ {
		if key := []byte(strconv.Itoa(i)); broker.PartitionOfKey(key, uint32(partitions)) == uint32(partition) {
			return key
		}
	}
}

func (f *feed) lags() bool {
	return slices.ContainsFunc(f.lanes, func(l *lane) bool { return l.lag != f.lanes[0].lag })
}

// newSale is of the moment at. Its time is often on the edge of a window, or of a join's interval.
func (f *feed) newSale(l *lane, at time.Time) *sale {
	atMs := at.Add(-f.age - l.lag).UnixMilli()
	l.lastMs = max(l.lastMs, atMs-atMs%f.grainMs)
	s := &sale{lane: l, group: fmt.Sprint("g", rand.N(f.groups)), amount: 1 + rand.N(1000), ms: l.lastMs}
	s.kept = !oneIn(4)
	if f.disorderOneIn > 0 && oneIn(f.disorderOneIn) {
		s.ms -= rand.Int64N(pick[int64](300, 1500, 4000))
	}
	return s
}

// round returns the sales of a moment. A partition that is behind has to stay active, also behind a filter.
func (f *feed) round(at time.Time) (all []*sale) {
	for _, l := range f.lanes {
		if f.lags() || oneIn(len(f.lanes)) {
			s := f.newSale(l, at)
			s.kept = s.kept || f.lags()
			all = append(all, s)
		}
		if oneIn(2 * len(f.lanes)) {
			all = append(all, f.newSale(l, at))
		}
	}
	return all
}

func roundPause() time.Duration { return 50*ms + rand.N(700*ms) }

// importHistory stores the sales of a past time, one partition after the other.
func (f *feed) importHistory(length time.Duration) {
	var all []*sale
	for at := time.Now().Add(-length); at.Before(time.Now()); at = at.Add(roundPause()) {
		all = append(all, f.round(at)...)
	}
	for _, l := range f.lanes {
		f.send(slices.DeleteFunc(slices.Clone(all), func(s *sale) bool { return s.lane != l }))
	}
	f.flush()
}

// run sends live, and then the closers: one for each stage, and one more.
func (f *feed) run(until time.Time) {
	for ; time.Now().Before(until); time.Sleep(roundPause()) {
		if !f.lags() && oneIn(25) {
			time.Sleep(rand.N(6 * time.Second))
		}
		f.send(f.round(time.Now()))
	}
	for i := 0; f.needsClosers && i <= len(f.stages); i++ {
		at := until.Add(time.Duration(i+1) * time.Minute)
		if f.timing == serverStamps {
			time.Sleep(time.Until(at))
		}
		var closers []*sale
		for _, l := range f.lanes {
			closers = append(closers, &sale{lane: l, group: closerName, kept: true, ms: at.Add(-f.age).UnixMilli()})
		}
		f.send(closers)
	}
	f.flush()
}

// send takes sales that are sorted by topic.
func (f *feed) send(sales []*sale) {
	for len(sales) > 0 {
		n := 1
		for f.kafka == nil && n < len(sales) && sales[n].lane.topic == sales[0].lane.topic {
			n++
		}
		f.sends++
		f.sendBatch(sales[:n])
		sales = sales[n:]
	}
}

func (f *feed) sendBatch(batch []*sale) {
	var messages []client.Message
	for _, s := range batch {
		s.batch, s.sent = f.sends, time.Now()
		f.sales = append(f.sales, s)
		m := client.Message{Key: s.lane.key}
		m.Value = fmt.Appendf(nil, `{"g":%q,"v":%d,"kept":%v,"at":%d}`, s.group, s.amount, s.kept, s.ms)
		if f.timing == producerStamps {
			m.Time = time.UnixMilli(s.ms)
		}
		messages = append(messages, m)
	}
	l := batch[0].lane
	stored := func(_ *kgo.Record, err error) {
		f.must("a produce to "+l.topic, err)
		for _, s := range batch {
			s.stored = time.Now()
		}
	}
	if f.kafka != nil {
		m := messages[0]
		r := &kgo.Record{Topic: l.topic, Partition: int32(l.partition), Value: m.Value, Timestamp: m.Time}
		f.kafka.Produce(ctx, r, stored)
		return
	}
	_, err := f.patient().ProduceBatch(ctx, l.topic, messages)
	stored(nil, err)
}

func (f *feed) flush() {
	if f.kafka != nil {
		f.must("Kafka's flush", f.kafka.Flush(ctx))
	}
}

// patient returns a client that outlasts every fault.
func (s *site) patient() *client.Client {
	return s.ownClient("patient", client.Options{RetryFor: patience}, s.founders...)
}

// overslept reports whether a partition may have been silent for too long, and has then brought a time that another had
// passed. A fault does that to a producer, and the promise for ordered input leaves it out.
func (f *feed) overslept() bool {
	heard := map[*lane]time.Time{}
	for _, s := range f.sales {
		overtook := func(o *sale) bool {
			return o.ms > s.ms && o.batch != s.batch && s.stored.Sub(latest(o.sent, heard[s.lane], f.began)) > silentMax
		}
		if f.timing != serverStamps && slices.ContainsFunc(f.sales, overtook) {
			return true
		}
		if s.kept {
			heard[s.lane] = s.sent
		}
	}
	return false
}

// newestMs is the latest event time that the feed may have had so far.
func (f *feed) newestMs() int64 {
	if f.timing == serverStamps || f.sales == nil {
		return time.Now().UnixMilli()
	}
	return slices.MaxFunc(f.sales, func(a, b *sale) int { return cmp.Compare(a.ms, b.ms) }).ms
}
