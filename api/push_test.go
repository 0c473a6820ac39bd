package api

import (
	"path/filepath"
	"testing"

	"ayder/internal/clock"
	"ayder/internal/remote"
	"ayder/internal/testkit"
	"ayder/push"
)

const someEndpoint = `{"remote":"t","paused":true}`

// idlePush accepts endpoints. A fixture's broker does not run them, so nothing is sent.
func idlePush(t testing.TB) *push.Service {
	dir := t.TempDir()
	_, err := testkit.PushFlags(dir, "t http://127.0.0.1")
	testkit.Must(t, err)
	remotes, err := remote.Open(filepath.Join(dir, "remotes"))
	testkit.Must(t, err)
	s, err := push.New(push.Options{Remotes: remotes, KeyFile: filepath.Join(dir, "key"), Clock: clock.System{}})
	testkit.Must(t, err)
	return s
}
