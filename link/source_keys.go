package link

import (
	"context"

	"ayder/broker"
	"ayder/broker/keywatch"
	"ayder/engine"
)

// keyWait lets a read with a prefix sleep through other keys' messages (docs/decisions/0048-waking-by-key.md). It lasts
// until the read ends: on a busy topic, a new watch would always find messages that nobody has looked at.
type keyWait struct {
	loop   *broker.Loop
	engine *engine.Engine
	topic  *engine.Topic

	// These belong to the loop.
	watch  *keywatch.Watch
	at     []uint64
	answer chan keyNews // nil: the read does not wait
}

// keyNews ends a wait.
type keyNews struct {
	unwanted []uint64 // see scan
	wanted   bool     // a message after those may have the prefix
}

func (s *Service) keyWatchesOf(c *broker.Call) *keywatch.Set {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keyWatches[c.Home()] == nil {
		s.keyWatches[c.Home()] = keywatch.NewSet(c.Broker(), c.Home())
	}
	return s.keyWatches[c.Home()]
}

// awaitKeys is broker.Call.AwaitMessages for the messages that have the prefix. It also sets s.unwanted.
func (s *scan) awaitKeys(ctx context.Context, service *Service) (wanted bool) {
	c := s.call
	c.ReleaseMemory()
	if s.keys == nil {
		s.keys = &keyWait{loop: c.Home(), engine: c.Engine, topic: s.topic}
	}
	w, set := s.keys, service.keyWatchesOf(c)
	at, answer := offsetsOf(s.at), make(chan keyNews, 1)
	keys := []keywatch.Key{{Text: s.KeyPrefix, IsPrefix: true}}
	w.loop.Net().Post(func() {
		if w.watch == nil {
			w.watch = set.Watch(w.topic.Partition(0).Stream(), keys, "", func() { w.look(false) })
			for _, offset := range at {
				w.watch.AddPartition(offset)
			}
		}
		w.at, w.answer = at, answer
		w.look(false)
	})
	select {
	case news := <-answer:
		s.unwanted = news.unwanted
		return news.wanted
	case <-ctx.Done():
	case <-c.Cancelled():
	case <-c.Broker().NextLeaderChange().Done():
	}
	w.loop.Net().Post(func() { w.look(true) })
	select {
	case news := <-answer:
		s.unwanted = news.unwanted
	case <-c.Cancelled():
	}
	return false
}

// look ends the wait if it is over, there is something to read, or the topic has grown or is deleted.
func (w *keyWait) look(over bool) {
	if w.answer == nil {
		return
	}
	wanted := false
	for n := range w.at {
		first, end := w.watch.Unread(uint32(n), w.at[n])
		w.at[n], wanted = first, wanted || first < end
	}
	t := w.engine.TopicByID(w.topic.ID())
	if same := t != nil && int(t.Partitions()) == len(w.at); wanted || over || !same {
		w.answer <- keyNews{w.at, wanted && same}
		w.at, w.answer = nil, nil
	}
}

// stop does nothing if w is nil.
func (w *keyWait) stop() {
	if w != nil {
		w.loop.Net().Post(func() { w.watch.Stop() })
	}
}

// isUnwanted reports that the read has slept through a message. Even a full page passes those: the next request knows
// nothing of them, and would count them as lost once retention has taken them.
func (s *scan) isUnwanted(n uint32, offset uint64) bool {
	return s.unwanted != nil && offset < s.unwanted[n]
}

// passUnwanted checks a position as any read does, and moves it to the last of the unwanted messages. Reading that one
// gives the next position its sum.
func (s *scan) passUnwanted(r broker.Reader, part *Part) error {
	n := part.Partition
	if !s.isUnwanted(n, s.at[n].Next) {
		return nil
	}
	earliest, diverged := s.page.Ranges[n].Earliest, len(s.page.Diverged)
	if s.at[n].Next > earliest {
		if err := s.read(r, part, s.at[n].Next); err != nil || len(s.page.Diverged) > diverged {
			return err
		}
	}
	s.jump(n, max(s.unwanted[n]-1, min(s.unwanted[n], earliest)))
	return nil
}

// passUnreadable ends the page of a deleted topic after the unwanted messages, which would otherwise count as lost. It
// returns false if the topic is still there.
func (s *scan) passUnreadable() bool {
	if s.call.Engine.TopicByID(s.topic.ID()) != nil {
		return false
	}
	s.page.Ranges, s.page.Parts = rangesOf(s.topic), nil
	for n, next := range s.unwanted {
		s.jump(uint32(n), next)
		if s.at[n] != s.Positions[n] {
			s.page.Parts = append(s.page.Parts, Part{Partition: uint32(n), To: s.at[n]})
		}
	}
	return true
}

// jump passes unwanted messages. They were stored while the read waited, and so by the last of its epochs.
func (s *scan) jump(n uint32, to uint64) {
	at := &s.at[n]
	from, l := at.Next, parseLineage(at.Lineage)
	if to <= from {
		return
	}
	if len(s.epochs) > 0 {
		l.assignCurrent(s.epochs[len(s.epochs)-1], from, l.lastFrameMs)
	}
	*at = Position{Next: to, Lost: at.Lost, Lineage: l.String()}
	if s.isTiered() {
		s.known.move(s.topic.Partition(n).Stream(), from, *at)
	}
}
