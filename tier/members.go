package tier

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"ayder/backup/objstore"
	"ayder/tier/parquetfile"
)

// A directory that only the leader has must never become the only copy. So the other members are asked to read the
// footer of each file before it is evicted. One file would prove too little: a former leader may have its own copy.

const (
	answerWaitMax = 5 * time.Second
	answersMax    = 1 // at a time, so that a store that hangs does not take the connections that catch-up needs

	// storeProblemLasts is how long a failure is reported unless the leader asks again, as it does for each file.
	storeProblemLasts = 2 * UploadDefault
)

// showMembers has them read the newest evicted file that a listing has found sound. So one that has joined with another
// store reports that, even if nothing more is evicted.
func (l *listing) showMembers() error {
	for _, e := range slices.Backward(l.expected) {
		if _, lost := findFault(l.survey.lost, e.number); !e.onlyCopy || lost {
			continue
		}
		f, err := entries{l.call, l.manifest}.firstIn(e.number, e.number+1)
		if f != nil {
			_ = l.askMembers(pathOf(l.manifest, f.Name)) // each reports its own failure
		}
		return err
	}
	return nil
}

// answers is a member's part.
type answers struct {
	running atomic.Int32
	failure atomic.Pointer[failedAnswer] // nil after a success
}

type failedAnswer struct {
	reason string
	until  time.Duration // by Service.steady
}

// CanRead is this node's answer to Options.AskMembers. It blocks for a few seconds at most.
func (s *Service) CanRead(ctx context.Context, path string) error {
	if !filepath.IsLocal(path) || !strings.HasSuffix(path, ".parquet") {
		return fmt.Errorf("%.100q is no tiered file", path)
	}
	defer s.answers.running.Add(-1)
	if s.answers.running.Add(1) > answersMax {
		return errors.New("it is still waiting for the store")
	}
	err, lasts := s.readFooterOf(ctx, path), storeProblemLasts
	if err == nil {
		s.answers.failure.Store(nil)
		return nil
	} else if errors.Is(err, objstore.ErrNotFound) {
		err = fmt.Errorf("its --tier-to has no %s", path)
		lasts += listEvery // it is another store, and the next question may come only with the next listing
	}
	reason := "this node could not read a file that the leader has in its tier store: " + err.Error()
	if s.StoreProblem() == "" {
		s.options.Logger.Warn(reason)
	}
	s.answers.failure.Store(&failedAnswer{reason, s.steady() + lasts})
	return err
}

func (s *Service) readFooterOf(ctx context.Context, path string) error {
	if !s.HasStore() {
		return errors.New("it was started without --tier-to")
	}
	ctx, cancel := context.WithTimeout(ctx, answerWaitMax)
	defer cancel()
	_, err := fileSource{ctx, s.options.Store, parquetfile.TailBytes, s.request}.open(path)
	return err
}

// StoreProblem says why this node could not read the leader's store when last asked, or is "". It does not block.
func (s *Service) StoreProblem() string {
	if f := s.answers.failure.Load(); f != nil && s.steady() < f.until {
		return f.reason
	}
	return ""
}
