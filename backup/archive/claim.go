package archive

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"time"

	"ayder/backup"
	"ayder/internal/backoff"
)

// quietMax bounds the wait for another server's next upload.
const quietMax = 30 * time.Second

// TakeOver restores the newest state for a server whose only copy this is, and writes a claim, after which the server
// that wrote the state can add nothing. So no write of the new one is lost to an upload of the old one.
//
// If the old one has uploaded meanwhile, TakeOver waits until it has been quiet for three intervals, and goes on
// with the restore.
func (a *Archive) TakeOver(
	ctx context.Context, dir string, compress bool, every time.Duration, logger *slog.Logger,
	progress func(done, total int64),
) (*backup.Restored, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends what reads ahead
	for {
		src, err := a.Source(ctx, backup.Target{})
		if err != nil {
			return nil, err
		}
		t := backup.Target{Compress: compress, Finish: func() error {
			err := a.claim(ctx, &src.state)
			if err != nil && !errors.Is(err, errChanged) { // a full store has to be served, so that it expires
				logger.Warn("cannot take the backup over; make sure that no other server writes there", "error", err)
				return nil
			}
			return err
		}}
		r, err := backup.RestoreFrom(ctx, src, nil, dir, t, src.sum, progress)
		if !errors.Is(err, errChanged) {
			return r, src.withAdvice(err)
		}
		logger.Warn("another server still backs up to this destination; waiting until it has stopped", "to", a.name)
		if err := a.awaitQuiet(ctx, min(3*every, quietMax)); err != nil {
			return nil, err
		}
	}
}

// claim writes the step after s, or returns errChanged.
func (a *Archive) claim(ctx context.Context, s *state) error {
	last := *s.last()
	last.Chunks = []chunk{}
	claim := step{Writer: rand.Text(), Index: s.Index, TimeMs: s.TimeMs, Claim: true, Files: []file{last}}
	object := a.nextStep(s, claim, nil)
	// Even the first try reads first, because the store may have no conditional writes.
	return a.withRetries(ctx, func(a *Archive) error { return a.putStep(ctx, object, true) })
}

func (a *Archive) awaitQuiet(ctx context.Context, quiet time.Duration) error {
	for before := uint64(0); ; {
		_, head, err := a.listPointsWithRetries(ctx)
		if err != nil || head == before {
			return err
		}
		before = head
		if !backoff.Sleep(ctx, quiet) {
			return ctx.Err()
		}
	}
}
