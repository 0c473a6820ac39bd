package broker

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"sync/atomic"
	"time"

	"ayder/engine"
)

const (
	// RunIDBytes is the length of a run's id. It is short because a writer's position has to hold several.
	RunIDBytes = 5

	runsName = "/runs" // of the definition that lists them
	runsMax  = 100     // that the log remembers
)

// Run is the frames that one process has written in one term. A restored or cloned log parts from its original only
// where a run ends, so two logs that have the same run are the same up to where the first of them has left it.
type Run struct {
	ID      string `json:"id"`
	AfterMs uint64 `json:"after_ms"` // its frames are later than this, and those of earlier runs are not
}

// ownRun is the run of this node's present term.
type ownRun struct {
	Run
	logged atomic.Pointer[[]Run] // all runs up to this one, once the log has it; the list never changes
}

var errRunOver = errors.New("the run is over")

// beginRun is called before a term's first write, with the time of the last frame. A server that has a site id logs
// the run at once: without that, its messages would later pass for those of the run before.
func (b *Broker) beginRun(afterMs uint64) {
	var random [RunIDBytes]byte
	rand.Read(random[:])
	r := &ownRun{Run: Run{base64.RawURLEncoding.EncodeToString(random[:])[:RunIDBytes], afterMs}}
	b.run.Store(r)
	if b.Engine().Definitions().Find(SiteKind, "") == nil {
		return
	}
	b.clock.passBeyond(afterMs)
	go func() {
		for pause := restartPauseMin; b.run.Load() == r; pause = min(2*pause, restartPauseMax) {
			leader := b.LeaderEpoch()
			if b.logRun(r) == nil {
				return
			}
			select {
			case <-b.lifetime.Done():
				return
			case <-leader.Done():
			case <-time.After(pause):
			}
		}
	}()
}

func (b *Broker) logRun(r *ownRun) error {
	own, cancel := b.OwnCall()
	defer cancel()
	b.clock.passBeyond(r.AfterMs)
	var runs []Run
	_, _, err := own.Define(SiteKind, runsName, func(old *engine.Definition) (*engine.Definition, error) {
		if b.run.Load() != r {
			return nil, errRunOver
		}
		runs = nil
		if old != nil && json.Unmarshal(old.Body, &runs) != nil {
			runs = nil // links then stop where they would have needed the earlier ones
		}
		if len(runs) == 0 || runs[len(runs)-1] != r.Run {
			runs = append(runs[max(len(runs)+1-runsMax, 0):], r.Run)
		}
		body, err := json.Marshal(runs)
		return &engine.Definition{Body: body}, err
	})
	if err == nil {
		r.logged.Store(&runs)
	}
	return err
}

// Runs returns the latest runs of the log, with the present one last. It returns none while that cannot be logged, as
// on a full disk. The list must not be changed.
func (c *Call) Runs() []Run {
	r := c.broker.run.Load()
	if r == nil || (r.logged.Load() == nil && c.broker.logRun(r) != nil) {
		return nil
	}
	return *r.logged.Load()
}
