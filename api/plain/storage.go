package plain

import (
	"fmt"
	"time"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/engine"
)

// compactWait is how long a request waits for a pass, which is slow on purpose.
const compactWait = 10 * time.Second

// eraseProgress is the time between two signs of life while a request waits for erasing.
const eraseProgress = time.Second

// Storage is this node's log. Any goroutine may call its methods, and none waits for the disk.
type Storage interface {
	// Synced is the highest batch up to which everything is committed and on this node's disk.
	Synced() uint64
	DiskBytes() int64
	// Reclaim requests a pass that frees the space of deleted data. The channel is closed when the pass ends.
	Reclaim() <-chan struct{}
}

// Erased is the outcome of erasing.
type Erased struct {
	Segments int    `json:"segments"` // that were removed or rewritten
	Kept     []Kept `json:"kept"`
}

// Kept is something that may still hold deleted data.
type Kept struct {
	Kind   string `json:"kind"` // segment, file, topic, stream, pipeline or store
	Name   string `json:"name"`
	Reason string `json:"reason"` // and what to do about it
}

// Erase removes what was deleted from this node's files. It goes on if the client leaves.
func Erase(r *Request) (any, error) {
	var answer struct {
		OK       ok   `json:"ok"`
		Complete bool `json:"complete"`
		Erased
	}
	var q struct {
		Archives []string `json:"archives"`
	}
	if len(r.Body) > 0 {
		if err := wire.DecodeCommand(r.Body, &q); err != nil {
			return nil, err
		}
	}
	for _, name := range q.Archives {
		if !engine.ValidName(name) && !engine.ValidGlob(name) {
			return nil, problem.BadTopic.With("archives has %.100q, which is neither a topic nor a pattern", name)
		}
	}
	done := make(chan error)
	go func() {
		var err error
		answer.Erased, err = r.Server.Erase(q.Archives)
		done <- err
	}()
	for began := time.Now(); ; {
		select {
		case err := <-done:
			answer.Complete = len(answer.Kept) == 0
			return answer, err
		case <-time.After(eraseProgress):
			r.Progress(fmt.Appendf(nil, `{"progress":{"elapsed_ms":%d}}`+"\n", time.Since(began).Milliseconds()))
		}
	}
}

// LogStatus tells how far the log is durable.
func LogStatus(r *Request) (any, error) {
	type answer struct {
		OK     ok     `json:"ok"`
		Synced uint64 `json:"last_synced_batch_id"`
	}
	return answer{Synced: r.Server.Storage.Synced()}, nil
}

// Compact starts giving back disk space.
func Compact(r *Request) (any, error) {
	type answer struct {
		OK     ok     `json:"ok"`
		Result string `json:"result"`
		Async  bool   `json:"async"`
	}
	r.Server.Storage.Reclaim()
	return answer{Result: "compaction_started", Async: true}, nil
}

// CompactAndWait frees disk space and reports what is left. The C program trims its log to the limits in the body. Here
// that would lose messages and keys that nobody has deleted, so the response says that the limits were not applied.
func CompactAndWait(r *Request) (any, error) {
	var limits struct {
		MaxAgeMs uint64 `json:"max_age_ms"`
		MaxBytes uint64 `json:"max_bytes"`
	}
	var answer struct {
		OK            ok    `json:"ok"`
		Bytes         int64 `json:"sealed_bytes_after"`
		Finished      bool  `json:"finished"`
		LimitsApplied bool  `json:"limits_applied"`
	}
	if err := wire.DecodeCommand(r.Body, &limits); err != nil {
		return nil, err
	}
	select {
	case <-r.Server.Storage.Reclaim():
		answer.Finished = true
	case <-time.After(compactWait):
	}
	answer.Bytes = r.Server.Storage.DiskBytes()
	return answer, nil
}

// Release releases the syncs that the C program's tests hold back. This server never holds any.
func Release(*Request) (any, error) {
	type answer struct {
		OK       ok  `json:"ok"`
		Released int `json:"released"`
	}
	return answer{}, nil
}
