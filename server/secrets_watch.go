package server

import (
	"context"
	"fmt"
	"maps"
	"os"
	"sync/atomic"
	"time"

	"ayder/aof"
	"ayder/internal/clock"
	"ayder/internal/health"
)

// watchInterval is how often the files of secrets are polled. Notifications would miss a symbolic link that is swapped
// further up the path, and network file systems have none.
const watchInterval = 2 * time.Second

// versions tells by path what files were like at some moment. Nil stands for one that is missing.
type versions map[string]os.FileInfo

func (v versions) equal(w versions) bool {
	return maps.EqualFunc(v, w, func(a, b os.FileInfo) bool {
		if a == nil || b == nil {
			return a == nil && b == nil
		}
		sameFile := a.Sys() == nil || os.SameFile(a, b) // only the system's files have an identity
		return sameFile && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size() && a.Mode() == b.Mode()
	})
}

// statFiles returns nil if one of the files is a pipe, which on a second read would be empty or would block.
func statFiles(fsys aof.FS, paths []string) versions {
	found := versions{}
	for _, path := range paths {
		found[path], _ = fsys.Stat(path)
		if found[path] != nil && !found[path].Mode().IsRegular() {
			return nil
		}
	}
	return found
}

// secret is what is reloaded as one, like a certificate with its key.
type secret struct {
	fs    aof.FS
	name  string
	paths func() []string
	load  func() error

	loaded, seen versions              // at the last reload, and at the last poll
	failure      atomic.Pointer[error] // of the last reload, or nil; the list of problems must not wait for one
}

func (s *secret) reload() error {
	s.loaded = statFiles(s.fs, s.paths())
	if err := s.load(); err != nil {
		s.failure.Store(&err)
		return err
	}
	s.failure.Store(nil)
	return nil
}

// reloadProblems are for operators alone: they would tell a tenant that its token cannot be revoked.
func (s *secrets) reloadProblems(l *health.List) {
	for _, one := range s.all {
		if err := one.failure.Load(); err != nil {
			l.Add(health.Problem{
				Kind: health.Reload, Subject: one.name,
				Reason: fmt.Sprintf("it cannot reload its %s, and uses the previous version: %v", one.name, *err),
				Advice: "correct the file; until then no change to it takes effect, and a restart may fail",
			})
		}
	}
}

// stable reports whether the files are as at the last call. Until then a certificate may lack its key, or a token the
// roles that restrict it.
func (s *secret) stable() bool {
	before := s.seen
	s.seen = statFiles(s.fs, s.paths())
	return s.seen != nil && s.seen.equal(before)
}

// watch reloads the files when they change, and fetches the keys of issuers, until ctx ends. It keeps real time, as
// those who write them do.
func (s *secrets) watch(ctx context.Context) {
	if len(s.all) > 0 {
		s.tokens.RefreshKeys()
		clock.System{}.Every(ctx, watchInterval, func(now time.Time) {
			s.reloadIfChanged(now)
			s.tokens.RefreshKeys()
		})
	}
}

// reloadIfChanged also retries a failed reload, quietly. Its cause may pass without a change to the file, as a lack of
// descriptors does, and a revoked token would stay valid.
func (s *secrets) reloadIfChanged(time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.all {
		switch {
		case !one.stable():
		case !one.seen.equal(one.loaded):
			s.logReload(one.name, one.reload())
			s.warnOfExpiry()
			s.warnOfDamage()
		case one.failure.Load() != nil && one.reload() == nil:
			s.logReload(one.name, nil)
		}
	}
}
