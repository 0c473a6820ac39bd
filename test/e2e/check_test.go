package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// filled is the directory of a stopped server that holds 100 messages, each committed by itself, so
// that damage can be put between them.
func filled(t *testing.T, stop func(*proc.Server) error) string {
	t.Helper()
	s := proc.Run(t, proc.Options{})
	c := s.Connect(t)
	for i := range 100 {
		c.MustProduce(t, "checked", 0, testkit.Counted(i, 200))
	}
	c.Close()
	testkit.Must(t, stop(s))
	return s.Dir
}

// eachEnd runs a test on the directory of a server that was stopped, which leaves a checkpoint, and of one that was
// killed.
func eachEnd(t *testing.T, test func(t *testing.T, dir string)) {
	t.Run("stopped", func(t *testing.T) { test(t, filled(t, (*proc.Server).Stop)) })
	t.Run("killed", func(t *testing.T) { test(t, filled(t, (*proc.Server).Kill)) })
}

// flipBit changes one bit of a file.
func flipBit(t *testing.T, path string, at int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	testkit.Must(t, err)
	defer f.Close()
	b := make([]byte, 1)
	if _, err = f.ReadAt(b, at); err == nil {
		b[0] ^= 8
		_, err = f.WriteAt(b, at)
	}
	testkit.Must(t, err)
}

// flipText damages every segment that has the text, where it first occurs, and returns the last one's path.
func flipText(t *testing.T, dir, text string) (damaged string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*[0-9].[ar]*"))
	testkit.Must(t, err)
	for _, path := range files {
		if at := bytes.Index(mustRead(t, path), []byte(text)); at >= 0 {
			flipBit(t, path, int64(at))
			damaged = path
		}
	}
	if damaged == "" {
		t.Fatalf("no segment has %q", text)
	}
	return damaged
}

func TestCheckAndDumpOfACleanDirectory(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachEnd(t, func(t *testing.T, dir string) {
		mustExit(t, 0, "messages 100", "check", dir)
		if frames := strings.Count(mustExit(t, 0, "", "dump", dir), "index "); frames < 100 {
			t.Errorf("dump shows %d frames", frames)
		}
	})
}

// In the newest segment damage is in the way of recovery, with a checkpoint and without. To continue as if the log
// ended there would drop what was acknowledged after it.
func TestDamageInTheWayOfRecoveryRefusesToStart(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachEnd(t, func(t *testing.T, dir string) {
		file := flipText(t, dir, "message 50 ")
		before := mustRead(t, file)
		found := mustExit(t, 3, filepath.Base(file), "check", dir)
		if !strings.Contains(found, "byte ") {
			t.Errorf("check names no position: %s", found)
		}
		for range 2 { // the first attempt must not have repaired anything away
			said := refused(t, proc.Options{Dir: dir})
			if !strings.Contains(said, "damaged") || !strings.Contains(said, "ayder check") {
				t.Fatalf("the refusal: %s", said)
			}
		}
		if again := mustExit(t, 3, "", "check", dir); again != found || !bytes.Equal(mustRead(t, file), before) {
			t.Errorf("the directory was changed, and check says\n%s\nbefore:\n%s", again, found)
		}
	})
}
