package objstore

import (
	"errors"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"ayder/aof"
	"ayder/test/testkit"
)

func readsRanges(t *testing.T, s Store) {
	ctx := t.Context()
	const name, text = "t/x/day=2027-01-04/r", "01<html>89"
	testkit.Must(t, errors.Join(s.Put(ctx, name, []byte(text), true), s.Put(ctx, "t/x/empty", nil, true)))
	for _, c := range []struct {
		off, n int64
		want   string
	}{
		{0, 10, text},
		{0, 1, "0"},
		{2, 6, "<html>"},
		{8, 99, "89"},
		{10, 1, ""},
		{99, 1, ""},
		{-1, 2, "89"},
		{-1, 10, text},
		{-1, 64 << 10, text},
	} {
		got, size, err := s.GetRange(ctx, name, c.off, c.n)
		if err != nil || string(got) != c.want || size != int64(len(text)) {
			t.Errorf("%+v: %q of %d, %v", c, got, size, err)
		}
		if got, size, err = s.GetRange(ctx, "t/x/empty", c.off, c.n); err != nil || len(got) != 0 || size != 0 {
			t.Errorf("%+v of an empty object: %q of %d, %v", c, got, size, err)
		}
	}
	if _, _, err := GetTail(ctx, s, "t/none/day=1/r", 5); !errors.Is(err, ErrNotFound) {
		t.Error(err)
	}
	testkit.Must(t, errors.Join(s.Delete(ctx, name), s.Delete(ctx, "t/x/empty")))
}

func walksNestedFolders(t *testing.T, s Store) {
	ctx := t.Context()
	want := map[string]int64{"day=2027-01-04/1.parquet": 3, "day=2027-01-04/2.parquet": 1, "a/b +%3D/c": 2, "top": 4}
	for name, size := range want {
		testkit.Must(t, s.Put(ctx, "t/x/"+name, make([]byte, size), true))
	}
	testkit.Must(t, s.Put(ctx, "t/xx/other", []byte("x"), true))
	if err := s.Put(ctx, "t/x/day=2027-01-04/1.parquet", []byte("again"), true); !errors.Is(err, ErrExists) {
		t.Error(err)
	}
	check := func() {
		got := map[string]int64{}
		testkit.Must(t, s.Walk(ctx, "t/x", func(o Object) error {
			got[o.Name] += o.Size
			return nil
		}))
		if !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	check()
	if err := s.Walk(ctx, "t/x", func(Object) error { return os.ErrClosed }); !errors.Is(err, os.ErrClosed) {
		t.Error(err)
	}
	for name := range want {
		testkit.Must(t, errors.Join(s.Delete(ctx, "t/x/"+name), s.Delete(ctx, "t/x/"+name)))
		delete(want, name)
		check()
	}
	testkit.Must(t, s.Delete(ctx, "t/xx/other"))
}

func TestAnyStoreReadsRanges(t *testing.T) {
	readsRanges(t, struct{ Store }{mustOpen(t, Location{URL: t.TempDir()})})
}

func TestAWrongRangeIsRefused(t *testing.T) {
	get := func(status int, body, contentRange string) (string, int64, error) {
		b := bucketOn(t, at("http://127.0.0.1:1"), func(*http.Request) (*http.Response, error) {
			return reply(status, body, "ETag", "1", "Content-Range", contentRange)
		})
		data, size, err := b.GetRange(t.Context(), "f/1", 2, 3)
		return string(data), size, err
	}
	if got, size, err := get(http.StatusOK, "0123456", ""); got != "234" || size != 7 || err != nil {
		t.Errorf("from a store that ignores ranges: %q of %d, %v", got, size, err)
	}
	for body, contentRange := range map[string]string{"234": "bytes 2-4/7", "0123456": "bytes 0-6/7"} {
		if got, size, err := get(http.StatusOK, body, contentRange); got != "234" || size != 7 || err != nil {
			t.Errorf("%s with the status 200: %q of %d, %v", contentRange, got, size, err)
		}
	}
	_, _, err := get(http.StatusOK, "012", "bytes 0-2/7")
	mustSay(t, err, "answers bytes=2-4")
	for _, c := range [][2]string{
		{"012", "bytes 0-2/7"}, {"23", "bytes 2-4/7"}, {"234", "bytes 2-4/*"}, {"234", ""}, {"", "bytes 2-4/-1"},
	} {
		_, _, err := get(http.StatusPartialContent, c[0], c[1])
		mustSay(t, err, "answers bytes=2-4")
	}
}

// syncsFS notes the directories that are synced.
type syncsFS struct {
	aof.FS
	synced *[]string
}

func (s syncsFS) SyncDir(dir string) error {
	*s.synced = append(*s.synced, dir)
	return s.FS.SyncDir(dir)
}

func TestADirectorySyncsAndRemovesNestedFolders(t *testing.T) {
	dir, ctx := t.TempDir(), t.Context()
	var synced []string
	s, err := Open(syncsFS{aof.OS(), &synced}, Location{URL: dir})
	testkit.Must(t, err)
	syncs := func(err error, want ...string) {
		t.Helper()
		for i := range want {
			want[i] = filepath.Join(dir, want[i])
		}
		if err != nil || !slices.Equal(synced, want) {
			t.Errorf("synced %q, want %q: %v", synced, want, err)
		}
		synced = nil
	}
	syncs(s.Put(ctx, "t/x/day=1/a", nil, true), "", "t", "t/x", "t/x/day=1")
	syncs(s.Put(ctx, "t/x/day=2/b", nil, true), "", "t", "t/x", "t/x/day=2")
	syncs(s.Delete(ctx, "t/x/day=1/a"), "t/x")
	syncs(s.Delete(ctx, "t/x/day=2/b"), "")
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Error(left, err)
	}

	link := filepath.Join(dir, "t")
	testkit.Must(t, os.Symlink(t.TempDir(), link))
	testkit.Must(t, errors.Join(s.Put(ctx, "t/x/a", nil, true), s.Delete(ctx, "t/x/a")))
	if _, err := os.Stat(link); err != nil {
		t.Error("a link to another disk is gone:", err)
	}

	testkit.Must(t, os.RemoveAll(dir))
	_, _, tail := GetTail(ctx, s, "t/x/a", 1)
	walk := s.Walk(ctx, "t/x", nil)
	for _, err := range []error{s.Put(ctx, "t/x/a", nil, true), s.Delete(ctx, "t/x/a"), walk, tail} {
		mustSay(t, err, "must exist")
	}
}

func TestAPutOutlastsTheRemovalOfItsFolder(t *testing.T) {
	plain := mustOpen(t, Location{URL: t.TempDir()})
	var once sync.Once
	s := WithFS(plain, func(own aof.FS, _ string) aof.FS { // this is called between making the folder and the file
		once.Do(func() { _ = plain.Delete(t.Context(), "t/x/day=1/old") })
		return own
	})
	testkit.Must(t, s.Put(t.Context(), "t/x/day=1/new", []byte("x"), true))
	if got, err := s.Get(t.Context(), "t/x/day=1/new"); err != nil || string(got) != "x" {
		t.Error(got, err)
	}
}
