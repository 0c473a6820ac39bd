package bench_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ayder/test/testkit"
)

// TestCloud runs each command of cloud.py briefly, with the hosts and disks that it makes.
func TestCloud(t *testing.T) {
	testkit.LongOnly(t)
	for _, need := range []string{"/usr/include/fuse3", "/dev/fuse", "/dev/net/tun", "/dev/loop-control"} {
		if _, err := os.Stat(need); err != nil || os.Geteuid() != 0 {
			t.Skip("it needs root and ", need)
		}
	}
	const brief = " --turns 1 --seconds 0.3"
	ayder := filepath.Join(t.TempDir(), "ayder")
	for _, step := range []struct{ command, prints string }{
		{"go build -o " + ayder + " ../cmd/ayder", ""},
		{"cloud/cloud.py waits " + ayder + " --only far-apart" + brief, "a lone write"},
		{"cloud/cloud.py compare " + ayder + " " + ayder + " --only 500-iops --nodes 1" + brief, "| rate"},
		{"cloud/cloud.py replay " + ayder + " --mb 320 --seconds 0.3", "without the producer"},
	} {
		words := strings.Fields(step.command)
		text, err := exec.Command(words[0], words[1:]...).CombinedOutput()
		if err != nil || !strings.Contains(string(text), step.prints) {
			t.Fatalf("%s: %v\n%s", step.command, err, text)
		}
	}
}
