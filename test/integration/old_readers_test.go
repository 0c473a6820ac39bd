package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"ayder/aof/aoftest"
	"ayder/backup"
	"ayder/server/servertest"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// A member with the library of an earlier release knows no histories, and the simulation cannot run it. It is busy
// with a message that a restore takes back, until new ones have passed its position. It must still get all of those.
func TestOldReleasesReadThroughARestore(t *testing.T) {
	testkit.Slow(t)
	for name, release := range map[string]*proc.Release{"0.3.0": proc.V03, "0.4.0": proc.V04} {
		for _, language := range []string{"Go", "Python"} {
			t.Run(language+" of "+name, func(t *testing.T) {
				t.Parallel()
				args := []string{"--partitions=1", "--backup-to", servertest.BackupDir}
				s := servertest.Start(t, servertest.Options{Args: args})
				produce := func(word string, count int) {
					for i := range count {
						s.Connect(t).MustProduce(t, "t", 0, fmt.Append(nil, word, i))
					}
				}
				produce("kept", 3)
				testkit.Must(t, s.Stop())
				restored := aoftest.NewMemFS(1)
				_, err := s.Backup().Restore(t.Context(), restored, servertest.Dir, backup.Target{},
					func(int64, int64) {})
				testkit.Must(t, err)
				s.Args = s.Args[:1]
				s.Start()
				produce("lost", 3)

				next := startOldMember(t, release, language, s.Addr)
				for next() != "lost2" {
				}
				testkit.Must(t, s.Kill())
				s.SetDisk(restored)
				s.Start()
				produce("new", 6)
				for want := 0; want < 6; {
					switch got := next(); {
					case got == fmt.Sprint("new", want):
						want++
					case got > fmt.Sprint("new", want):
						t.Fatalf("it has skipped from new%d to %s", want, got)
					}
				}
			})
		}
	}
}

// startOldMember runs a program of testdata. The function lets it go on, and returns the next message that it has.
func startOldMember(t *testing.T, release *proc.Release, language, addr string) (next func() string) {
	source, err := release.Libraries()
	if errors.Is(err, proc.ErrAbsent) {
		t.Skip(err)
	}
	testkit.Must(t, err)
	root, err := proc.ModuleRoot()
	testkit.Must(t, err)
	testdata := filepath.Join(root, "test/integration/testdata")
	argv := []string{filepath.Join(root, "bin/clients/bin/python"), "-B", filepath.Join(testdata, "group.py")}
	if language == "Go" {
		bin, err := proc.BuildProgram(source, filepath.Join(testdata, "group/main.go"), proc.BuildEnv()...)
		testkit.Must(t, err)
		argv = []string{bin}
	} else if _, err := os.Stat(argv[0]); err != nil {
		t.Skip("run clients/install.sh first: ", err)
	}
	cmd := exec.CommandContext(t.Context(), argv[0], append(argv[1:], addr, "g", "t")...)
	cmd.Env, cmd.Stderr = append(proc.Environment(), "PYTHONPATH="+filepath.Join(source, "clients/python")), os.Stderr
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	testkit.Must(t, errors.Join(inErr, outErr, cmd.Start()))
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context has killed it
	guard := time.AfterFunc(testkit.HangGuard, func() { _ = cmd.Process.Kill() })
	t.Cleanup(func() { guard.Stop() })

	lines, busy := json.NewDecoder(out), false
	return func() string {
		if busy {
			_, err := fmt.Fprintln(in)
			testkit.Must(t, err)
		}
		var line struct{ Value, Error string }
		testkit.Must(t, lines.Decode(&line))
		t.Logf("%+v", line)
		busy = true
		return line.Value
	}
}
