package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// heartbeatState is what a member's heartbeats have found out. They overlap, so an old one may overwrite a newer one.
// That costs only another heartbeat, or a page that ends late.
type heartbeatState struct {
	sentAt     atomic.Pointer[time.Time] // of a request that has renewed the session; nil: it has ended
	generation atomic.Uint64             // 0: no heartbeat was answered since the last poll
}

func (p *heartbeatState) setRenewedAt(sentAt time.Time) { p.sentAt.Store(&sentAt) }

func (p *heartbeatState) setGeneration(generation uint64) { p.generation.Store(generation) }

func (p *heartbeatState) hasGenerationAfter(generation uint64) bool {
	return p.generation.Load() > generation
}

// keepAlive sends heartbeats until stop is called, even after ctx has ended. None waits for the one before it, whose
// response may be stuck behind a page or on a dead connection.
func (m *member) keepAlive(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var beats sync.WaitGroup
	beats.Go(func() {
		for sleep(ctx, m.Session/renewals) {
			beats.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, m.Session)
				defer cancel()
				_ = m.heartbeat(ctx) // confirmSession meets the same failure.
			})
		}
	})
	return func() {
		cancel()
		beats.Wait()
	}
}

// heartbeat names no generation, so it gives up no partition that the caller may be handling.
func (m *member) heartbeat(ctx context.Context) error {
	var now struct{ Generation uint64 }
	sentAt := time.Now()
	err := m.client.post(ctx, m.request("/heartbeat"), object{"member": m.Member}, &now)
	if err == nil {
		m.heartbeats.setRenewedAt(sentAt)
		m.heartbeats.setGeneration(now.Generation)
	} else if errors.Is(err, Code("unknown_member")) {
		m.heartbeats.sentAt.Store(nil)
	}
	return err
}

// confirmSession asks the server if the session may be about to end, so that no partition has two readers.
func (m *member) confirmSession(ctx context.Context) error {
	if at := m.heartbeats.sentAt.Load(); at != nil && time.Since(*at) < m.Session-m.Session/renewals {
		return ctx.Err()
	}
	return m.heartbeat(ctx)
}
