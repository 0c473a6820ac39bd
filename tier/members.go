package tier

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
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

// answers is a member's part.
type answers struct {
	running atomic.Int32
	failure atomic.Pointer[failedAnswer] // nil after a success
}

type failedAnswer struct {
	reason string
	at     time.Duration // by Service.steady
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
	err := s.readFooterOf(ctx, path)
	if err == nil {
		s.answers.failure.Store(nil)
		return nil
	}
	reason := "this node could not read a file that the leader has in its tier store: " + err.Error()
	if s.StoreProblem() == "" {
		s.options.Logger.Warn(reason)
	}
	s.answers.failure.Store(&failedAnswer{reason, s.steady()})
	return err
}

func (s *Service) readFooterOf(ctx context.Context, path string) error {
	if !s.HasStore() {
		return errors.New("it was started without --tier-to")
	}
	ctx, cancel := context.WithTimeout(ctx, answerWaitMax)
	defer cancel()
	_, err := fileSource{ctx, s.options.Store, parquetfile.TailBytes, s.request}.open(path)
	if errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("its --tier-to has no %s", path)
	}
	return err
}

// StoreProblem says why this node could not read the leader's store when last asked, or is "". It does not block.
func (s *Service) StoreProblem() string {
	if f := s.answers.failure.Load(); f != nil && s.steady()-f.at < storeProblemLasts {
		return f.reason
	}
	return ""
}
