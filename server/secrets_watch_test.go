package server

import (
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/aof/aoftest"
	"ayder/internal/auth"
	"ayder/internal/health"
	"ayder/server/config"
	"ayder/test/testkit"
)

func TestChangedFilesAreReloaded(t *testing.T) {
	t.Run("system", func(t *testing.T) { changedFilesAreReloaded(t, aof.OS()) })
	t.Run("memory", func(t *testing.T) { changedFilesAreReloaded(t, aoftest.NewMemFS(1)) })
}

func changedFilesAreReloaded(t *testing.T, fsys aof.FS) {
	dir, log := t.TempDir()+"/", new(testkit.Output)
	write := func(name, text string) { testkit.Must(t, aof.WriteSynced(fsys, dir+name, []byte(text))) }
	write("tokens", "old")
	write("remotes", "")
	s, err := loadSecrets(&Options{
		Config: config.Config{BearerTokensFile: dir + "tokens", RemotesFile: dir + "remotes"},
		Logger: slog.New(slog.NewTextHandler(log, nil)), OtherFS: fsys,
	}, auth.NewHolder(auth.Dev()))
	testkit.Must(t, err)
	after := func(looks int, line string, want int) {
		t.Helper()
		log.Reset()
		for range looks {
			s.reloadIfChanged(time.Time{})
		}
		if strings.Count(log.String(), line) != want {
			t.Fatalf("want %q %d times in:\n%s", line, want, log)
		}
	}
	failing := func(want ...string) {
		t.Helper()
		var l health.List
		s.reloadProblems(&l)
		if !slices.EqualFunc(l.Problems, want, func(p health.Problem, name string) bool { return p.Subject == name }) {
			t.Fatalf("%v, want %v", l.Problems, want)
		}
	}
	after(3, "reloaded", 0)
	failing()
	write("tokens", "half")
	after(1, "reloaded", 0)
	write("tokens", "half@read")
	after(5, "tokens reloaded", 1)
	write("tokens", "other@admin;name=ann\nhalf@read")
	after(5, `added=ann@admin removed=""`, 1)
	testkit.Must(t, fsys.Remove(dir+"tokens"))
	after(5, "tokens not reloaded", 1)
	if s.tokens.Load().Find([]byte("half")) == nil {
		t.Error("the token has gone with its file")
	}
	write("remotes", "r http://127.0.0.1:1/ token-file="+dir+"late")
	after(5, "remotes reloaded", 0)
	failing("tokens", "remotes")
	write("late", "secret")
	after(2, "remotes reloaded", 1)
	failing("tokens")

	s.all[0].load = func() error { return os.ErrPermission }
	write("tokens", "new")
	after(5, "reloaded", 1) // and the remotes are left alone
	s.all[0].load = s.reloadTokens
	after(5, "tokens reloaded", 1)
	failing()
}

func TestOnlyRegularFilesAreWatched(t *testing.T) {
	s := secret{fs: aof.OS(), paths: func() []string { return []string{"secrets.go", os.DevNull} }}
	for range 2 { // a regular file would be stable by the second poll
		if s.stable() {
			t.Error("a device would be read again")
		}
	}
}
