package aoftest

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"ayder/aof"
)

// onBoth runs a test in a directory of a MemFS and in a real one, which must behave alike.
func onBoth(t *testing.T, test func(t *testing.T, fsys aof.FS, in func(name string) string)) {
	for name, fsys := range map[string]aof.FS{"memory": NewMemFS(1), "system": aof.OS()} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			must(t, aof.MakeDirs(fsys, dir))
			test(t, fsys, func(name string) string { return filepath.Join(dir, name) })
		})
	}
}

func mustFailWith(t *testing.T, want, err error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("error %v, want %v", err, want)
	}
}

func TestDirectories(t *testing.T) {
	onBoth(t, func(t *testing.T, fsys aof.FS, in func(string) string) {
		_, err := fsys.List(in("a"))
		mustFailWith(t, fs.ErrNotExist, err)
		must(t, aof.MakeDirs(fsys, in("a/b/c")))
		must(t, aof.WriteSynced(fsys, in("a/x"), []byte("123")))
		must(t, aof.WriteSynced(fsys, in("a/b/y"), nil))
		var parts [][]string
		must(t, fsys.ListInParts(in("a"), 1, func(names []string) error {
			parts = append(parts, names)
			return nil
		}))
		if all := slices.Sorted(slices.Values(slices.Concat(parts...))); len(parts) != 2 || all[0]+all[1] != "bx" {
			t.Errorf("listed %v", parts)
		}
		dir, errDir := fsys.Stat(in("a/b"))
		file, errFile := fsys.Stat(in("a/x"))
		if errDir != nil || errFile != nil || !dir.IsDir() || !file.Mode().IsRegular() || file.Size() != 3 {
			t.Error(dir, errDir, file, errFile)
		}
		if fsys.Remove(in("a/b")) == nil {
			t.Error("a directory with files is removed")
		}
		must(t, errors.Join(fsys.Remove(in("a/b/c")), fsys.RemoveAll(in("a")), fsys.RemoveAll(in("a"))))
		_, err = fsys.Stat(in("a"))
		mustFailWith(t, fs.ErrNotExist, err)
	})
}

func TestRenameNewReplacesNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, fsys aof.FS, in func(string) string) {
		must(t, errors.Join(aof.WriteSynced(fsys, in("a"), []byte("a")), aof.WriteSynced(fsys, in("b"), []byte("b"))))
		must(t, fsys.RenameNew(in("a"), in("c")))
		mustFailWith(t, fs.ErrExist, fsys.RenameNew(in("b"), in("c")))
		names, _ := fsys.List(in(""))
		if got, err := aof.ReadUpTo(fsys, in("c"), 10); string(got) != "a" || !slices.Equal(names, []string{"b", "c"}) {
			t.Errorf("%q, %v in %v", got, err, names)
		}
	})
}

func TestWhatIsTruncatedDoesNotComeBack(t *testing.T) {
	onBoth(t, func(t *testing.T, fsys aof.FS, in func(string) string) {
		f, err := fsys.Open(in("a"), aof.Create)
		must(t, err)
		must(t, writeOf(f, bytes.Repeat([]byte("x"), 3*pageBytes), 0)())
		must(t, errors.Join(aof.Truncate(f, 2), f.Sync(), aof.Truncate(f, 2*pageBytes), f.Sync(), f.Close()))
		want := append([]byte("xx"), make([]byte, 2*pageBytes-2)...)
		if got, err := aof.ReadFile(fsys, in("a")); !bytes.Equal(got, want) {
			t.Errorf("%d bytes, %.9q, %v", len(got), got, err)
		}
	})
}

func TestReadersShareTheLockOfADirectory(t *testing.T) {
	onBoth(t, func(t *testing.T, fsys aof.FS, in func(string) string) {
		_, err := fsys.LockDir(in("missing"), true)
		mustFailWith(t, fs.ErrNotExist, err)
		first, errFirst := fsys.LockDir(in(""), true)
		second, errSecond := fsys.LockDir(in(""), true)
		log, errLog := fsys.Lock(in(""))
		must(t, errors.Join(errFirst, errSecond, errLog, log.Close(), first.Close()))
		_, err = fsys.LockDir(in(""), false)
		mustFailWith(t, aof.ErrLocked, err)
		must(t, second.Close())
		alone, err := fsys.LockDir(in(""), false)
		must(t, errors.Join(err, alone.Close()))
	})
}

func TestASharedLockWaitsForAnExclusiveOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemFS(1)
		for _, want := range []error{ErrCrashed, nil} {
			alone, err := m.LockDir("/", false)
			must(t, err)
			got := make(chan error, 1)
			go func() {
				_, err := m.LockDir("/", true)
				got <- err
			}()
			synctest.Wait()
			if len(got) > 0 {
				t.Fatal("it has not waited")
			}
			if want != nil {
				m.Kill()
			}
			must(t, alone.Close())
			mustFailWith(t, want, <-got)
		}
	})
}
