package bench_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// TestMachines runs the script on loopback, with a shell in place of ssh.
func TestMachines(t *testing.T) {
	testkit.LongOnly(t)
	if _, err := exec.LookPath("cc"); err != nil {
		t.Skip("the floor needs a C compiler")
	}
	bin, dir := t.TempDir(), t.TempDir()
	for _, build := range [][]string{
		{"go", "build", "-o", bin + "/", "./ayder-bench", "../cmd/ayder"},
		{"cc", "-std=c23", "-o", bin + "/floor", "floor/floor.c"},
	} {
		if text, err := exec.Command(build[0], build[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", build[0], err, text)
		}
	}
	ssh := filepath.Join(bin, "ssh")
	testkit.Must(t, os.WriteFile(ssh, []byte(`echo "to $1" >&2; exec sh -c "$2"`), 0o644))
	port, err := testkit.FreePorts(3)
	testkit.Must(t, err)
	cmd := exec.Command("sh", "machines.sh", "one=127.0.0.1", "me@127.0.0.2", "127.0.0.3", "client")
	cmd.Env = append(os.Environ(), "SSH=sh "+ssh, "BIN="+bin, "DIR="+dir, fmt.Sprint("PORT=", port),
		"DUR=20ms", "RATES=1000", "KEYS=300", "OUT="+bin,
		"NODE_FLAGS=--raft-heartbeat-ms=5000 --raft-election-ms=5000 --raft-lease-ms=4000 "+
			strings.Join(testkit.SmallLog, " "))
	text, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	t.Logf("%s", text)
	for _, want := range []string{
		"ayder produce, 400 connections, open loop at 1000/s", "floor produce, 400 connections, open loop at 1000/s",
		"to one\n", "to me@127.0.0.2\n", "to client\n",
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	_, err = os.Stat(filepath.Join(bin, "ayder-1000.hgrm"))
	testkit.Must(t, err)
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
