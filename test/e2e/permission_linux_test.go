package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

var advisedCommand = regexp.MustCompile(`run ((?:mkdir|chown) .*?) as root`)

// Each command gets root's directory, as from a container's mount. The error's advice must then make it work.
func TestADirectoryOfAnotherUserGetsAnErrorWithItsFix(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	proc.NotEmulated(t, "the test starts the binary itself")
	if os.Getuid() != 0 {
		t.Skip("changing the user takes root")
	}
	home, err := os.MkdirTemp("", "ayder-") // unlike t.TempDir, directly below a directory that all may enter
	testkit.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(home) })
	asRoot := func(script string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", "umask 022; "+script, "sh", proc.Binary(t))
		cmd.Dir = home
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	s := proc.Run(t, proc.Options{Dir: filepath.Join(t.TempDir(), "data")})
	s.Connect(t).MustProduce(t, "t", 0, []byte("v"))
	asRoot(`chmod 755 .; cp "$1" ayder; mkdir data backup restored certs
		./ayder backup good --server ` + s.Addr + `; ./ayder restore good stopped1`)
	asUser := func(command string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "./ayder", strings.Fields(command)...)
		cmd.Dir, cmd.SysProcAttr = home, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	for _, command := range []string{
		"serve --data-dir data --listen " + s.Addr, // which is in use, so that it ends by itself
		"backup backup --server " + s.Addr, "backup new/backup --server " + s.Addr,
		"restore good restored", "restore good new/restored",
		"certs --dir certs n1", "certs --dir new/certs n1",
		"repair stopped1 --cut --yes",
	} {
		out, err := asUser(command)
		for range 2 { // for the directory, and for the files in it
			fix := advisedCommand.FindStringSubmatch(out)
			if err == nil || fix == nil || !strings.Contains(out, "runs as user 1000, and "+home) {
				t.Fatalf("%s: %v: %s", command, err, out)
			}
			asRoot(fix[1])
			if out, err = asUser(command); !strings.Contains(out, "permission denied") {
				break
			}
		}
		if err != nil && !strings.Contains(out, "address already in use") {
			t.Errorf("%s, after the fix: %v: %s", command, err, out)
		}
	}
}
