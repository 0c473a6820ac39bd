package server

import (
	"context"
	"maps"
	"os"
	"time"

	"ayder/internal/clock"
)

// watchEvery is how often the files of secrets are looked at. Notifications would miss a symbolic link that is swapped
// further up the path, and network file systems have none.
const watchEvery = 2 * time.Second

// versions tells by path what files were like at some moment. Nil stands for one that is missing, or is a pipe.
type versions map[string]os.FileInfo

func (v versions) equal(w versions) bool {
	return maps.EqualFunc(v, w, func(a, b os.FileInfo) bool {
		return a == nil && b == nil ||
			os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) && a.Size() == b.Size() && a.Mode() == b.Mode()
	})
}

// look returns the versions of all files that a reload reads.
func (s *secrets) look() versions {
	c, found := s.c, versions{}
	own := []string{c.BearerTokensFile, c.TLSCert, c.TLSKey, c.HATLSCA, c.HATLSCert, c.HATLSKey, c.SigningKeyFile}
	for _, path := range append(own, s.remotes.Paths()...) {
		if path == "" {
			continue
		}
		found[path] = nil
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			found[path] = info
		}
	}
	return found
}

// watch reloads the files when they change, until ctx ends. It keeps real time, as those who write them do.
func (s *secrets) watch(ctx context.Context) {
	if len(s.look()) > 0 {
		clock.System{}.Every(ctx, watchEvery, s.reloadIfChanged)
	}
}

// reloadIfChanged waits until two looks agree. Otherwise it could read a certificate without its key, or a token
// without the roles that restrict it.
func (s *secrets) reloadIfChanged(time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.seen
	if s.seen = s.look(); s.seen.equal(before) && !s.seen.equal(s.loaded) {
		s.reloadLocked()
	}
}
