//go:build sim

package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"
	_ "unsafe" // for go:linkname

	"ayder/client"
)

// localMax is short, so that a reader which a fault holds up falls below the local floor.
const localMax = 8 * time.Second

// In the product, a folder with a lost file is listed every hour, and a scrub takes years to get to every file.
var (
	//go:linkname listLostEvery ayder/tier.listLostEvery
	listLostEvery time.Duration
	//go:linkname scrubStep ayder/tier.scrubStep
	scrubStep time.Duration
	//go:linkname scrubSteps ayder/tier.scrubSteps
	scrubSteps uint64
	//go:linkname scrubSample ayder/tier.scrubSample
	scrubSample uint64
)

var (
	errTierUnavailable = client.Code("tier_unavailable")
	errDamaged         = client.Code("storage_damaged")
)

func lookForLostFilesSoon() {
	listLostEvery, scrubStep = 3*time.Second, 4*time.Second
	scrubSteps, scrubSample = 5, 2
}

// localLimits is the end of a rule. The orders always evict by age, so in the end only their files have them.
func (t *tiering) localLimits(topic string) string {
	byAge := fmt.Sprintf(`,"local_ms":%d`, between(time.Second, localMax).Milliseconds())
	bySize := fmt.Sprintf(`,"local_bytes":%d`, pick(3000, 20_000))
	switch {
	case !t.evicts:
		return ""
	case topic == "orders":
		return byAge + pick("", "", bySize)
	case topic == toggledTopic: // which cannot be turned off after its first eviction
		return pick("", "", byAge)
	}
	return pick(byAge, bySize, byAge+bySize)
}

// evict adds to the workload "tiering", whose rules then have local limits. It also tiers the topics of a writer and of
// pipelines, whose own models judge their readers.
func evict(w *world) {
	t, s := w.tiers, w.main
	lookForLostFilesSoon()
	if t.expects("overtaken-read") {
		t.create(overtakenTopic, 1, "")
	}
	for _, owner := range w.writers {
		// A backup is kept for longer than the files of deleted messages, and is compared with the writer's model.
		if owner.name == "retention" && !w.backups {
			for _, topic := range owner.followed {
				t.addGuest(owner.named(topic), w.identify)
			}
		}
	}
	for _, f := range w.flows {
		for _, topic := range f.topics {
			if f.pattern == "" {
				t.addGuest(topic, t.identifyReading)
			}
		}
	}
	s.restartAtFork(s.every(time.Second, "replayer", t.replay))
	w.atEnd("the evicted messages", t.checkEvicted)
}

func (t *tiering) addGuest(topic string, identify func(value []byte) *message) {
	t.guests[topic] = identify
	t.setRule(topic)
}

// identifyReading makes a message of a pipeline's input. That may be deleted at any time, and kept for a replay.
func (t *tiering) identifyReading(value []byte) *message {
	if t.readings[string(value)] == nil {
		t.readings[string(value)] = &message{id: -1 - len(t.readings), mayGoAt: time.Unix(1, 0)}
	}
	return t.readings[string(value)]
}

func isReading(m *message) bool { return m.id < 0 }

// mayFailReads reports whether a file that is the only copy may be lost. It is so until the operator hears of it.
func (t *tiering) mayFailReads() bool { return t != nil && t.evicts && t.had(fileLossFaults...) }

// replay reads a page of old orders from any node. That may fail, but must not skip, or look like the end.
func (t *tiering) replay(c *client.Client) error {
	if oneIn(8) {
		return t.orders.reread(c)
	}
	n, began := pick(t.main.members...), time.Now()
	var described struct {
		Ranges []client.Range `json:"partition_list"`
	}
	if err := n.get("/broker/topics/orders", &described); err != nil {
		return err
	}
	p := rand.N(len(described.Ranges))
	if described.Ranges[p].Next == 0 {
		return nil
	}
	process, at := n.process, client.Position{Partition: p, Offset: rand.N(described.Ranges[p].Next)}
	page, err := n.view().page("orders", at, 1+rand.N(30))
	switch {
	case n.process != process: // It may not have applied so much yet.
	case errors.Is(err, errDamaged) && !t.mayFailReads() && !t.had(damageFaults...),
		err != nil && t.healthySince(began):
		t.found("%s fails to read %v of the orders without a cause: %v", n.name, at, err)
	case err == nil && (len(page.Messages) == 0 || page.Resets != nil):
		t.found("%s has %+v, and answers a read of %v with %+v", n.name, described.Ranges[p], at, page)
	case err == nil:
		t.must(n.name, t.orders.checkPage(at, page))
	}
	return err
}

// checkPage wants the acknowledged messages from a position on, without a hole.
func (l *ledger) checkPage(at client.Position, page resetPage) error {
	for _, got := range page.Messages {
		a := l.attempts[l.identifyLabelled(got.ValueB64, got.Headers)]
		if a == nil || got.Offset != at.Offset || (l.keeps(a.receipt) && a.at != nil && *a.at != at) {
			return fmt.Errorf("a page of %s has come to %v, and has offset %d with %v", l.topic, at, got.Offset, a)
		}
		at.Offset++
	}
	if page.Next != at.Offset {
		return fmt.Errorf("a page of %s ends before %v, and goes on at offset %d", l.topic, at, page.Next)
	}
	return nil
}

// missingFile is what a status says of a file.
type missingFile struct {
	Name, Problem string
	OnlyCopy      bool `json:"only_copy"`
	Offsets       []missingOffsets
}

type missingOffsets struct {
	Partition int
	First     uint64 `json:"first_offset"`
	Next      uint64 `json:"next_offset"`
}

func (m missingFile) has(at client.Position) bool {
	return slices.ContainsFunc(m.Offsets, func(o missingOffsets) bool {
		return o.Partition == at.Partition && o.First <= at.Offset && at.Offset < o.Next
	})
}

// putBack takes the files that a status calls lost from the bucket's old versions, as the manual says. A restore loses
// files too: those that were deleted or erased after the state that it brings back.
func (t *tiering) putBack(st tierStatus) {
	for _, lost := range st.MissingShown {
		if !lost.OnlyCopy {
			continue
		}
		var best *tierFile
		for _, f := range t.folderOf(st).arrived {
			if strings.HasSuffix(f.name, lost.Name) && f.readBack && (best == nil || len(f.rows) > len(best.rows)) {
				best = f
			}
		}
		if best == nil {
			t.found("no leader has read %+v of %s back", lost, st.Topic)
		}
		for at := range best.rows {
			if !lost.has(at) {
				t.found("%s had %v, and is reported as %+v", best.name, at, lost)
			}
		}
		t.note("the operator puts %s back, which is %s", best.name, lost.Problem)
		t.checkFloors()
		back := *best
		back.late, back.harmed = true, false
		back.arrived = time.Now()
		t.store(t.bucket, back.name, back.data)
		t.files[back.name] = &back
	}
}

// giveUp makes gaps of the files that a status calls lost. Only the model of tiering can take those.
func (t *tiering) giveUp(c *client.Client, st tierStatus) (err error) {
	folder, target := t.folderOf(st), "/broker/topics/"+st.Topic+"/tier/give-up"
	for _, lost := range st.MissingShown {
		if lost.OnlyCopy && !st.Deleted && err == nil {
			t.note("the operator gives %s of %s up, which is %s", lost.Name, st.Topic, lost.Problem)
			folder.givenUp = append(folder.givenUp, lost)
			err = call(c, "POST", target, fmt.Sprintf(`{"file":%q}`, lost.Name), nil)
		}
	}
	return err
}

// overtakenTopic is only written for overtakeRead.
const overtakenTopic = "history.overtaken"

// overtakeRead has a search by time wait for an evicted file. Meanwhile the message that it wants is evicted too, and
// the log lets go of it, but not of the next. Other reads would stop at such a hole by themselves. It may fail, but
// must not skip.
func (t *tiering) overtakeRead() (err error) {
	const waits = 4 * time.Second // less than a read does
	s, l := t.main, t.ledgers[overtakenTopic]
	keepLocal := func(d time.Duration) {
		rule := fmt.Sprintf(`{"upload_ms":500,"local_ms":%d}`, d.Milliseconds())
		s.do("PUT", "/broker/topics/"+overtakenTopic+"/tier", rule)
	}
	write := func(size int, ahead time.Duration) (a *attempt) {
		s.await("a message", func() error {
			a = l.nextOfSize(size)
			a.time = time.Now().Add(ahead)
			at, err := s.admin().Produce(ctx, overtakenTopic, a.forClient())
			l.record(a, &at, err)
			return err
		})
		return a
	}
	keepLocal(time.Second)
	write(1, time.Hour) // or the search would skip the file
	from := write(1, 0)
	n := pick(s.members...)
	if !within(faultMax, func() bool { return n.serving() && n.hasEvictedAll(overtakenTopic) }) {
		return errors.New("nothing is evicted")
	}
	evicted := slices.DeleteFunc(t.stored(), func(f *tierFile) bool { return f.folder.topic != overtakenTopic })
	keepLocal(time.Hour)
	wanted := write(t.sized(ballastBytes), 0) // so that its segment is worth a rewrite
	s.fillSegments(2)
	time.Sleep(2 * waits)
	write(1, 0)
	s.appliedOnAll()
	t.bucket.slowFiles = map[string]time.Time{}
	for _, f := range evicted {
		t.bucket.slowFiles[f.name] = time.Now().Add(waits)
	}
	s.beside(func() {
		keepLocal(2 * waits)
		time.Sleep(time.Second)
		s.reclaim()
	}, func() {
		var page resetPage
		query := fmt.Sprintf("encoding=b64&offset=%d&from_ts_ms=%d", from.at.Offset, wanted.time.UnixMilli())
		err = n.view().get("/broker/consume/"+overtakenTopic+"/check/0", query, &page)
		t.note("the overtaken read has %d messages: %v", len(page.Messages), err)
		if err == nil && len(page.Messages) > 0 && page.Messages[0].Offset > wanted.at.Offset {
			t.found("%s finds offset %d for the time of %v", n.name, page.Messages[0].Offset, *wanted.at)
		} else if err == nil && len(page.Messages) == 0 {
			err = errors.New("the page is empty")
		}
	})
	return err
}

// lateReaders are the workloads that read the orders from the start, whenever they begin.
var lateReaders = []string{
	"members", "readers", "events", "kafka-readers", "workers", "leases", "push", "pipeline", "link-push",
}

// startLateReader begins one of them when most orders are evicted, and mostly while their files cannot be read.
func startLateReader(n *node, d time.Duration) {
	w := n.w
	left := slices.DeleteFunc(slices.Clone(workloads), func(load workload) bool {
		_, started := w.lastDid[load.name]
		return started || !slices.Contains(lateReaders, load.name)
	})
	if len(left) == 0 {
		return
	}
	load, hadCentre := pick(left...), w.centre != nil
	if leader := w.main.leader(); leader != nil && oneIn(2) { // which empties its cache
		leader.crashNow()
	}
	switch rand.N(4) {
	case 0:
		n.suffer("rude-bucket", disturbBucket, d)
	case 1:
		n.suffer("frozen-bucket", freezeBucket, d)
	case 2:
		n.suffer("harmed-bucket", harmOrders, d)
	}
	w.launch(load)
	for _, s := range w.sites() {
		s.settle()
	}
	if !hadCentre && w.centre != nil {
		w.centre.watchProblems()
	}
	time.Sleep(d)
}

func harmOrders(n *node, _ time.Duration) {
	t := n.w.tiers
	files := slices.DeleteFunc(t.stored(), func(f *tierFile) bool { return f.folder.topic != "orders" })
	if len(files) > 0 {
		pick(t.remove, t.damage)(pick(files...))
	}
}

// endLeaderInEviction takes the lead from whoever has just read a file back.
func endLeaderInEviction(n *node, d time.Duration) {
	t := n.w.tiers
	select {
	case n = <-t.readBacks:
	case <-time.After(2 * localMax):
	}
	t.endLeadSoon(n, d, 3*t.bucket.latency)
}

func isUnavailable(err error) bool {
	e, is := errors.AsType[*client.Error](err)
	return is && e.Status == http.StatusServiceUnavailable && errors.Is(err, errTierUnavailable)
}
