package tier

import (
	"context"
	"errors"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

const (
	// watchEvery is the time between two looks at the topics, while the log grows.
	watchEvery = time.Second

	// skipLogEvery is the least time between two lines in the log about the same topic's skipped messages.
	skipLogEvery = time.Minute
)

// What a topic and each of its partitions take in a term.
const (
	topicBytes     = 800
	partitionBytes = 48
)

// watcher measures the backlogs, and wakes the runner.
type watcher struct {
	*Service
	term *term
	call *broker.Call

	skipsSaid map[uint32]bool
	skipsFrom time.Duration // since when the log has named those topics
}

// watch returns when ctx ends. Where nothing is written, it sleeps until the runner has something to do.
func (s *Service) watch(ctx context.Context, tm *term, b *broker.Broker) {
	c, stop := ownCall(ctx, b)
	defer stop()
	w := &watcher{Service: s, term: tm, call: c, skipsSaid: map[uint32]bool{}}
	if !s.HasStore() {
		tm.dueAt.Store(int64(never))
	}
	w.look()
	s.options.Clock.Poll(ctx, watchEvery, s.alarm, func(time.Time) time.Duration {
		rest := time.Duration(tm.dueAt.Load()) - s.steady()
		if rest <= 0 || s.changed.Load() {
			w.look()
			return 0
		}
		return rest
	})
}

func (w *watcher) look() {
	e := w.call.Engine
	w.changed.Store(false)
	var bytes int64
	var refusal error
	for t := range e.AllTopics() {
		m, err := w.manifestOf(t)
		if err != nil && !errors.Is(err, broker.ErrManifestChanged) && e.TopicByID(t.ID()) != nil {
			refusal = err
			w.Wake() // to try again
		}
		if m != nil {
			w.lookAt(t, m)
			bytes += topicBytes + partitionBytes*int64(t.Partitions())
		}
	}
	w.report(refusal)
	w.term.forgetDropped(e)
	w.term.topicBytes.Store(bytes)
	w.term.diskLow.Store(nil)
	w.term.work.Ring()
}

func (w *watcher) report(refusal error) {
	if refusal == nil {
		w.term.refusal.Store(nil)
		return
	}
	reason := "its list of files cannot be made: " + problem.From(refusal).Message
	if w.term.refusal.Swap(&reason) == nil && w.call.Confirm() == nil { // or the term is ending
		w.options.Logger.Warn("a topic cannot begin to be tiered", "error", refusal)
	}
}

// manifestOf returns the manifest of a topic that is tiered. It makes one once the topic has had a message, so a
// pattern costs nothing for an unused topic.
func (w *watcher) manifestOf(t *engine.Topic) (*engine.Manifest, error) {
	if awaitsArrival(w.call.Engine, t) { // a move trims what had been deleted in the old topic
		return nil, beginAtFloors(w.call, t, false)
	}
	if _, on := ruleOf(w.call.Engine, t); !on {
		return nil, nil
	}
	if m := w.call.Engine.Manifest(t.ID()); m != nil {
		return m, nil
	}
	if !hasHadMessages(t) {
		return nil, nil
	}
	return w.call.PutManifest(t.ID(), nil, newManifest(w.call.Broker(), t), nil)
}

func hasHadMessages(t *engine.Topic) bool {
	for i := range t.Partitions() {
		if t.Partition(i).Next() > 0 {
			return true
		}
	}
	return false
}

func (w *watcher) lookAt(t *engine.Topic, m *engine.Manifest) {
	own := w.term.topic(m)
	was := own.known()
	b, _ := was.backlog.measure(w.call, t, m) // the runner meets the same error, and reports it
	own.learn(func(f *facts) { f.backlog = b })

	skipped := skippedMessages(w.call.Engine, t, own)
	if skipped <= was.skipped {
		return
	}
	own.learn(func(f *facts) { f.skipped, f.skippedAtMs = skipped, w.call.Broker().WallMs() })
	if now := w.steady(); now-w.skipsFrom >= skipLogEvery {
		clear(w.skipsSaid)
		w.skipsFrom = now
	}
	if !w.skipsSaid[m.Topic] {
		w.skipsSaid[m.Topic] = true
		w.options.Logger.Warn("messages were deleted before their upload, so the tier store lacks them",
			"topic", m.Name, "messages", skipped-was.skipped, "total", skipped)
	}
}

// skippedMessages counts the messages of a tiered topic that are certain never to be uploaded. The runner may be too
// busy to have logged them.
func skippedMessages(e *engine.Engine, t *engine.Topic, own *topic) uint64 {
	own.mu.Lock() // so that no encoding begins or ends meanwhile
	defer own.mu.Unlock()
	m := e.Manifest(own.id)
	switch {
	case m == nil:
		return 0
	case own.facts.encoding:
		return max(m.Skipped, own.facts.skipped)
	}
	return m.Skipped + newSkips(e, t, m)
}
