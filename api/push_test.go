package api

import (
	"path/filepath"
	"testing"

	"ayder/internal/clock"
	"ayder/internal/remote"
	"ayder/internal/textfile"
	"ayder/link"
	"ayder/push"
	"ayder/test/testkit"
)

const someEndpoint = `{"remote":"t","paused":true}`

// idleRunners accept endpoints and links. A fixture's broker does not run them, so nothing is sent.
func idleRunners(t testing.TB) (*push.Service, *link.Service) {
	dir := t.TempDir()
	_, err := testkit.PushFlags(dir, "t http://127.0.0.1")
	testkit.Must(t, err)
	remotes, err := remote.Open(textfile.OS, filepath.Join(dir, "remotes"))
	testkit.Must(t, err)
	s, err := push.New(push.Options{Remotes: remotes, KeyFile: filepath.Join(dir, "key"), Clock: clock.System{}})
	testkit.Must(t, err)
	return s, link.New(link.Options{Remotes: remotes, Clock: clock.System{}})
}
