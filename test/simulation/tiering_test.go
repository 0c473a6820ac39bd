//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
	_ "unsafe" // for go:linkname

	"ayder/client"
	"ayder/internal/health"
	"ayder/server"
)

// These are short, so that a run sees files come and go.
const (
	uploadMax   = 4 * time.Second
	keepDeleted = 10 * time.Second
	historyTTL  = 12 * time.Second
	historySize = 40_000 // bytes that sizedTopic keeps
)

// The topics of the pattern "history.*".
const (
	sizedTopic   = "history.sized"
	briefTopic   = "history.brief"
	cutTopic     = "history.cut"     // grows, and is deleted before an offset
	toggledTopic = "history.toggled" // likewise, and its own rule turns tiering off and on
	scratchTopic = "history.scratch" // is deleted and created again
	tableTopic   = "history.table"   // is compacted, and so must get no file
)

// listEvery is a day in the product. tools/simulate/limits.go makes a variable of it.
//
//go:linkname listEvery ayder/tier.listEvery
var listEvery time.Duration

// useBucket gives a node of the main site the store, and also a copy or a restored server beside it.
func (n *node) useBucket(o *server.Options) {
	t := n.w.tiers
	if t == nil || n.site.port == centrePort || n.lacksBucket {
		return
	}
	o.TierStore, o.TierFileBytes = bucketClient{t, n}, t.fileBytes
	o.TierPlace = n.place
	o.Config.Tier.To, o.Config.Tier.KeepDeleted = "lake", keepDeleted
}

// tierTopics tiers the orders, the topic that moves, and a pattern whose topics delete messages in every way.
func tierTopics(w *world) {
	t, s := w.tiers, w.main
	listEvery = between(15*time.Second, time.Minute)
	t.ledgers["orders"] = w.orders
	t.setRule("orders")
	if w.moved != nil {
		t.ledgers["moved"] = w.moved
		t.setRule("moved*")
	}
	t.setRule("history.*")
	t.create(sizedTopic, 1, fmt.Sprintf(`,"max_bytes":%d`, historySize))
	t.create(briefTopic, 2, fmt.Sprintf(`,"ttl_ms":%d`, historyTTL.Milliseconds()))
	t.create(cutTopic, 2, "")
	t.create(toggledTopic, 1, "")
	t.create(scratchTopic, 2, "")
	s.do("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":1,"compact":true}`, tableTopic))
	s.do("POST", "/broker/topics/"+tableTopic+"/produce?key=k", "x")

	producer := s.run("historian", func(c *client.Client) error {
		for w.pause(time.Second / 3) {
			if err := t.step(c); err != nil {
				w.note("the historian: %.300v", err)
			}
		}
		return nil
	})
	operator := s.every(between(2*time.Second, 10*time.Second), "tier-operator", t.operate)
	for _, p := range []*program{producer, operator} {
		p.steady = true
		s.restartAtFork(p)
	}
	w.atEnd("the tiered topics", t.checkEnd)
}

func (t *tiering) setRule(topicOrPattern string) {
	t.await("the rule", func() error { return t.turnOn(t.main.admin(), topicOrPattern) })
}

func (t *tiering) turnOn(c *client.Client, topicOrPattern string) error {
	body := fmt.Sprintf(`{"upload_ms":%d%s}`, between(time.Second, uploadMax).Milliseconds(),
		t.localLimits(topicOrPattern))
	return call(c, "PUT", "/broker/topics/"+topicOrPattern+"/tier", body, nil)
}

// create makes a topic with a ledger that only the files are compared with.
func (t *tiering) create(topic string, partitions int, settings string) {
	t.main.do("POST", "/broker/topics", fmt.Sprintf(`{"name":%q,"partitions":%d%s}`, topic, partitions, settings))
	t.ledgers[topic] = &ledger{site: t.main, topic: topic, partitions: partitions, attempts: map[*message]*attempt{}}
}

func (t *tiering) step(c *client.Client) error {
	switch n := rand.N(100); {
	case n < 75:
		return t.produce(c, pick(sizedTopic, sizedTopic, briefTopic, cutTopic, toggledTopic, scratchTopic))
	case n < 86:
		return t.deleteBefore(c, pick(cutTopic, cutTopic, toggledTopic))
	case n < 91:
		return t.recreate(c)
	case n < 94:
		return call(c, "DELETE", "/broker/topics/"+toggledTopic+"/tier", "", nil)
	case n < 99:
		return t.turnOn(c, toggledTopic)
	default:
		l := t.ledgers[cutTopic]
		l.partitions++
		body := fmt.Sprintf(`{"partitions":%d}`, l.partitions)
		return call(c, "POST", "/broker/topics/"+cutTopic+"/partitions", body, nil)
	}
}

// produce sends a batch whose messages use every field. At times it is large enough to be stored compressed.
func (t *tiering) produce(c *client.Client, topic string) error {
	l := t.ledgers[topic]
	count, size := 1+rand.N(4), rand.N(pick(10, 3000))
	if oneIn(12) {
		count, size = 8, 4200
	}
	var batch []*attempt
	var messages []client.Message
	for range count {
		a := l.nextOfSize(size)
		a.labelled, a.null = true, size < 10 && a.key != "" && oneIn(2)
		a.delay = pick(0, 0, time.Duration(1+rand.N(60))*time.Second)
		if oneIn(3) {
			a.time = time.Now().Add(-rand.N(48 * time.Hour))
		}
		t.expire(l, a.message)
		batch, messages = append(batch, a), append(messages, a.forClient())
	}
	at, err := c.ProduceBatch(ctx, topic, messages)
	for i, a := range batch {
		if err != nil {
			l.record(a, nil, err)
		} else {
			l.record(a, &at[i], nil)
		}
	}
	if errors.Is(err, client.ErrUnknownTopic) {
		return c.CreateTopic(ctx, topic, 1+rand.N(3))
	}
	return err
}

// expire tells the model what may be deleted once a message is sent.
func (t *tiering) expire(l *ledger, m *message) {
	switch {
	case l.topic == briefTopic && t.expects(clockFaults...), l.topic == scratchTopic && t.lateDeletion:
		m.mayGoFrom(m.sent)
	case l.topic == briefTopic:
		m.mayGoFrom(m.sent.Add(historyTTL - 10*time.Millisecond)) // its batch may have been opened before it was sent
	case l.topic == sizedTopic: // Retention cuts at marks, so a whole batch that fits may go.
		size, upTo := 0, time.Time{}
		for _, earlier := range slices.Backward(t.messages[:m.id+1]) {
			if l.attempts[earlier] != nil && size <= historySize/2 {
				size, upTo = size+earlier.size+200, earlier.sent
			}
		}
		for earlier := range l.attempts {
			if size > historySize/2 && !earlier.sent.After(upTo) {
				earlier.mayGoFrom(time.Now())
			}
		}
	}
}

// deleteBefore takes a part of a partition, or all, which overtakes the upload.
func (t *tiering) deleteBefore(c *client.Client, topic string) error {
	described, err := c.DescribeTopic(ctx, topic)
	if err != nil {
		return err
	}
	p := rand.N(len(described.Ranges))
	r := described.Ranges[p]
	return t.raiseFloor(c, topic, p, pick(r.Earliest+(r.Next-r.Earliest)/3, (r.Earliest+r.Next)/2, r.Next))
}

func (t *tiering) raiseFloor(c *client.Client, topic string, p int, floor uint64) error {
	l := t.ledgers[topic]
	for m, a := range l.attempts {
		if !l.keeps(a.receipt) || (a.at.Partition == p && a.at.Offset < floor) {
			m.mayGoFrom(time.Now())
		}
	}
	body := fmt.Sprintf(`{"topic":%q,"partition":%d,"before_offset":%d}`, topic, p, floor)
	return call(c, "POST", "/broker/delete-before", body, nil)
}

// recreate deletes scratchTopic, and mostly creates it again at once.
func (t *tiering) recreate(c *client.Client) error {
	if err := t.deleteTopic(scratchTopic); err != nil || oneIn(3) {
		return err
	}
	return c.CreateTopic(ctx, scratchTopic, 1+rand.N(3))
}

// deleteTopic asks only once, so that it knows whether a request may still be on its way.
func (t *tiering) deleteTopic(topic string) error {
	leader := t.main.leader()
	if leader == nil {
		return errors.New("there is no leader")
	}
	for m := range t.ledgers[topic].attempts {
		m.mayGoFrom(time.Now())
	}
	request := client.Request{Method: "DELETE", Path: "/broker/topics/" + topic}
	err := unlessUnknown(leader.direct().DoJSON(ctx, request, nil))
	t.lateDeletion = t.lateDeletion || err != nil
	return err
}

// tierStatus is what the server says of a topic.
type tierStatus struct {
	Topic, State, Reason, Location string
	Deleted                        bool
	Files, Bytes                   int
	Lag                            int           `json:"lag_messages"`
	Skipped                        int           `json:"skipped_messages"`
	Missing                        int           `json:"missing_files"`
	Unknown                        int           `json:"unknown_files"`
	MissingShown                   []missingFile `json:"missing"`
}

func (t *tiering) statuses(c *client.Client) ([]tierStatus, error) {
	var list struct{ Tiers []tierStatus }
	err := call(c, "GET", "/broker/tiers", "", &list)
	return list.Tiers, err
}

// operate does what the statuses ask for, but not at once, and at times prunes without a reason.
func (t *tiering) operate(c *client.Client) error {
	all, err := t.statuses(c)
	for _, st := range all {
		if t.usesWrongStore() { // A resume would adopt it.
			return nil
		}
		if t.writing && oneIn(2) && strings.HasPrefix(st.Topic, "history.") && st.Topic != overtakenTopic {
			err = errors.Join(err, t.giveUp(c, st))
		} else {
			t.putBack(st)
		}
		switch {
		case err != nil || (t.writing && oneIn(2)):
		case st.State == "paused":
			err = t.resume(c, pick(st.Topic, st.Topic, "*"))
		case st.Unknown > 0 || (t.writing && oneIn(20)):
			err = t.prune(c, pick(st.Topic, st.Topic, "*"))
		}
	}
	isOn := func(st tierStatus) bool { return st.Topic == toggledTopic && st.State != "off" }
	if err == nil && !t.writing && !slices.ContainsFunc(all, isOn) {
		return t.turnOn(c, toggledTopic)
	}
	return err
}

func (t *tiering) resume(c *client.Client, topic string) error {
	t.note("the operator resumes %s", topic)
	t.seal(topic, false)
	t.resumedAt = time.Now()
	return call(c, "POST", "/broker/topics/"+topic+"/tier/resume", "", nil)
}

func (t *tiering) prune(c *client.Client, topic string) error {
	t.note("the operator prunes %s", topic)
	for _, f := range t.folders {
		f.pruned = f.pruned || topic == "*" || topic == f.topic
	}
	return call(c, "POST", "/broker/topics/"+topic+"/tier/prune", "", nil)
}

// aboutSkips reports whether a problem says that messages were deleted before their upload, in a topic that does so.
// One batch can nearly fill sizedTopic, which is then at risk. t may be nil.
func (t *tiering) aboutSkips(p health.Problem) bool {
	isGuest := t != nil && t.guests[p.Subject] != nil
	return (p.Kind == health.TierLoss && (isGuest || strings.HasPrefix(p.Subject, "history."))) ||
		(p.Kind == health.TierAtRisk && p.Subject == sizedTopic)
}
