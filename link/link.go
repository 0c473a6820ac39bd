// Package link copies a topic to or from another Ayder, each message once, over a network that is often down.
//
// A link reads a page from its source, and appends it to its destination together with a writer's position. That
// position is the only progress that counts, so a request may be lost, late or repeated, and a destination that is
// restored from a backup gets the missing part again. The position also describes the last message, and the
// epochs of the source that have stored the latest ones. A source that is restored or cloned finds by those where
// its history diverges from the copied one (lineage.go), and the link goes on from there. If that cannot be proved, it
// stops (fork.go). What the source has lost and then gets again is new to the link, so it warns (warning.go).
package link

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"ayder/broker"
	"ayder/broker/keywatch"
	"ayder/engine"
	"ayder/internal/budget"
	"ayder/internal/clock"
	"ayder/internal/remote"
)

// Kind is the kind of a link's definition.
const Kind = broker.LinkKind

// Options are a node's settings for links.
type Options struct {
	Remotes      *remote.File
	Clock        clock.Clock
	Memory       budget.Budget
	MessageBytes int // of the largest record that this node takes
}

// Service runs a node's links, and serves those of other servers. Any goroutine may use it.
type Service struct {
	Options
	id       string // random, so that it differs even between clones
	lifetime context.Context
	Drain    func() // ends all waiting, so that the node can stop

	known knownSums
	large *budget.Semaphore // see memory.go

	mu         sync.Mutex
	links      map[string]*link
	keyWatches map[*broker.Loop]*keywatch.Set // each belongs to its loop
}

// New returns a service without links.
func New(o Options) *Service {
	s := &Service{Options: o, id: rand.Text(), links: map[string]*link{}, keyWatches: map[*broker.Loop]*keywatch.Set{}}
	s.large = budget.NewSemaphore(o.Memory.Share(largeBytesMax))
	s.lifetime, s.Drain = context.WithCancel(context.Background())
	return s
}

// link is one version of a definition, and what this node has learnt while it ran.
type link struct {
	body
	service    *Service
	definition *engine.Definition
	progress   progress // under the service's lock
}

// progress is what a link last heard from its ends. Its slices are replaced, never changed.
type progress struct {
	positions []Position // that the destination has confirmed, and the source has recognised
	ranges    []Range
	blocked   *blocked
	topic     *engine.Topic // that is pushed; it has the ranges, even once it is deleted

	otherSource bool   // see errOtherSource
	warning     string // about the destination
}

func (l *link) name() string { return l.definition.Name }

func (l *link) update(change func(*progress)) {
	l.service.mu.Lock()
	defer l.service.mu.Unlock()
	change(&l.progress)
}

func (l *link) known() (now progress) {
	l.update(func(p *progress) { now = *p })
	if now.topic != nil {
		now.ranges = rangesOf(now.topic)
	}
	return now
}

func (l *link) ends(c *broker.Call) (from, to end) {
	here := l.service.Local(c, l.topic())
	if l.Push != "" {
		return here, &remoteEnd{service: l.service, remote: l.Remote, topic: l.Into, other: here.topic}
	}
	return &remoteEnd{service: l.service, remote: l.Remote, topic: l.Pull, other: here.topic, puller: l.name()}, here
}

// linkOf returns the link of a definition. Its progress outlasts a change such as a pause.
func (s *Service) linkOf(e *engine.Engine, d *engine.Definition) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.links[d.Name]
	if old := l; old == nil || old.definition != d {
		l = &link{service: s, definition: d, body: bodyOf(d)}
		if old != nil && old.sameEnds(l.Spec) && old.History == l.History {
			l.progress = old.progress
			l.progress.blocked = nil
		}
	}
	if t := e.TopicByID(l.Source.Topic); t != nil && l.Push != "" {
		l.progress.topic = t
	}
	if e.Definitions().Find(Kind, d.Name) == d { // a slow reader may come with a definition that has been replaced
		s.links[d.Name] = l
	}
	return l
}

func bodyOf(d *engine.Definition) (b body) {
	if d != nil {
		_ = json.Unmarshal(d.Body, &b) // one that cannot be read fails for its empty remote, and can be replaced
	}
	return b
}

// forget drops deleted links once a runner has been stopped. If its term has ended, it drops the runner's link too,
// whose progress will be out of date when this node leads again.
func (s *Service) forget(r *broker.Runner) {
	<-r.Context().Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.links, func(name string, _ *link) bool {
		d := r.Engine.Definitions().Find(Kind, name)
		return d == nil || d == r.Definition
	})
}

// pageBytesMax shares memory among the links, which may all have a backlog at once.
func (s *Service) pageBytesMax() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(max(s.Memory.Share(pagesBytesMax)/max(len(s.links), 1), pageBytesFirst), pageBytesMax)
}

// after returns a context that ends after d on the node's clock, or when the node stops.
func (s *Service) after(ctx context.Context, d time.Duration) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(s.lifetime, cancel)
	go func() {
		defer stop()
		s.Clock.Every(ctx, max(d, time.Millisecond), func(time.Time) { cancel() })
	}()
	return ctx, cancel
}

func (s *Service) sleep(ctx context.Context, d time.Duration) {
	pause, cancel := s.after(ctx, d)
	defer cancel()
	<-pause.Done()
}
