package broker

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"sync/atomic"
	"time"

	"ayder/engine"
	"ayder/internal/backoff"
)

const (
	// EpochIDBytes is the length of a log epoch's id. It is short because a writer's position has to hold several.
	EpochIDBytes = 5

	epochsName = "/runs" // of the definition that lists them; stored and sent names call an epoch a run
	epochsMax  = 100     // that the log remembers
)

// LogEpoch is the frames that one process has written in one term. It is like Kafka's leader epoch (KIP-101), but its
// id is random, because a restored log would repeat a counter. A restored or cloned log diverges from its original
// only where an epoch ends. So two logs that have the same epoch are the same up to where it ends in one of them.
type LogEpoch struct {
	ID      string `json:"id"`
	AfterMs uint64 `json:"after_ms"` // its frames are later than this, and those of earlier epochs are not
}

// ownEpoch is the epoch of this node's present term.
type ownEpoch struct {
	LogEpoch
	logged atomic.Pointer[[]LogEpoch] // all epochs up to this one, once the log has it; the list never changes
}

var errEpochOver = errors.New("the log epoch is over")

// beginEpoch is called before a term's first write, with the time of the last frame. A server that has a site id logs
// the epoch at once: without that, its messages would later pass for those of the epoch before.
func (b *Broker) beginEpoch(afterMs uint64) {
	var random [EpochIDBytes]byte
	rand.Read(random[:])
	e := &ownEpoch{LogEpoch: LogEpoch{base64.RawURLEncoding.EncodeToString(random[:])[:EpochIDBytes], afterMs}}
	b.epoch.Store(e)
	if b.Engine().Definitions().Find(SiteKind, "") == nil {
		return
	}
	b.clock.passBeyond(afterMs)
	go func() {
		pauses := backoff.Exponential{Min: restartPauseMin, Max: restartPauseMax}
		for b.epoch.Load() == e {
			leader := b.NextLeaderChange()
			if b.logEpoch(e) == nil {
				return
			}
			select {
			case <-b.lifetime.Done():
				return
			case <-leader.Done():
			case <-time.After(pauses.Next()):
			}
		}
	}()
}

func (b *Broker) logEpoch(e *ownEpoch) error {
	own, cancel := b.OwnCall()
	defer cancel()
	b.clock.passBeyond(e.AfterMs)
	var epochs []LogEpoch
	_, _, err := own.Define(SiteKind, epochsName, func(old *engine.Definition) (*engine.Definition, error) {
		if b.epoch.Load() != e {
			return nil, errEpochOver
		}
		epochs = nil
		if old != nil && json.Unmarshal(old.Body, &epochs) != nil {
			epochs = nil // links then stop where they would have needed the earlier ones
		}
		if len(epochs) == 0 || epochs[len(epochs)-1] != e.LogEpoch {
			epochs = append(epochs[max(len(epochs)+1-epochsMax, 0):], e.LogEpoch)
		}
		body, err := json.Marshal(epochs)
		return &engine.Definition{Body: body}, err
	})
	if err == nil {
		e.logged.Store(&epochs)
	}
	return err
}

// LogEpochs returns the latest epochs, with the present one last. It returns none while that cannot be logged, as on a
// full disk. The list must not be changed.
func (c *Call) LogEpochs() []LogEpoch {
	e := c.broker.epoch.Load()
	if e == nil || (e.logged.Load() == nil && c.broker.logEpoch(e) != nil) {
		return nil
	}
	return *e.logged.Load()
}
