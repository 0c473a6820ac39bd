package archive

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/internal/backoff"
)

// quietMax bounds the wait for another server's next upload.
const quietMax = 30 * time.Second

// Successor is a server whose only copy is an archive, and that starts without a log.
type Successor struct {
	FS       aof.FS // of Dir
	Dir      string
	Compress bool          // see backup.Target
	Every    time.Duration // between two uploads
	Logger   *slog.Logger
	Progress func(done, total int64)

	// Open does all of the start that can fail, on the restored directory, and serves nothing yet. Close undoes it.
	Open, Close func() error
}

// TakeOver restores the newest state, opens the server, and writes a claim, after which the server that wrote the state
// can add nothing. So no write of the new one is lost to an upload of the old one.
//
// A claim cannot be given back, so it comes last. Until then the restore counts as unfinished, and the next start goes
// on with it. If the old server has uploaded meanwhile, TakeOver closes the new one, waits until the old one has been
// quiet for three intervals, and goes on with the restore. After an error the new server is closed.
func (a *Archive) TakeOver(ctx context.Context, s Successor) (*backup.Restored, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends what reads ahead
	for {
		src, err := a.Source(ctx, backup.Target{})
		if err != nil {
			return nil, err
		}
		claimed := false
		t := backup.Target{Compress: s.Compress, Successor: true, Finish: func() error {
			err := a.openAndClaim(ctx, &s, &src.state)
			claimed = err == nil
			return err
		}}
		t.Force = true // A refusal would come again at every start, and it rests on an estimate.
		t.Warn = func(text string) { s.Logger.Warn(text, "from", a.name) }
		r, err := backup.RestoreFrom(ctx, src, nil, s.FS, s.Dir, t, src.sum, s.Progress)
		if err != nil && claimed {
			return nil, errors.Join(err, s.Close())
		}
		if !errors.Is(err, errChanged) {
			return r, src.withAdvice(err)
		}
		s.Logger.Warn("another server still backs up to this destination; waiting until it has stopped", "to", a.name)
		if err := a.awaitQuiet(ctx, min(3*s.Every, quietMax)); err != nil {
			return nil, err
		}
	}
}

// openAndClaim leaves the server open unless it fails.
func (a *Archive) openAndClaim(ctx context.Context, s *Successor, restored *state) error {
	if err := s.Open(); err != nil {
		return err
	}
	err := a.claim(ctx, restored)
	if errors.Is(err, errChanged) {
		return cmp.Or(s.Close(), err)
	} else if err != nil { // a full store has to be served, so that it expires
		s.Logger.Warn("cannot take the backup over; make sure that no other server writes there", "error", err)
	}
	return nil
}

// claim writes the step after s, or returns errChanged.
func (a *Archive) claim(ctx context.Context, s *state) error {
	last := *s.last()
	last.Chunks = []chunk{}
	claim := step{Writer: rand.Text(), Index: s.Index, TimeMs: s.TimeMs, Claim: true, Files: []file{last}}
	object, err := a.nextStep(s, claim, nil)
	if err != nil {
		return err
	}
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
