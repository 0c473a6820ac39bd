package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// The image, without an engine: a root directory with what the Dockerfile puts there and nothing else, its user, its
// environment, its entry point, and its health check.
func TestImageServesFromAnEmptyRoot(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	proc.NotEmulated(t, "the emulator is not in the image")
	if os.Getuid() != 0 {
		t.Skip("changing the root takes root")
	}
	text := read(t, "Dockerfile")
	for _, line := range []string{
		"FROM scratch", "USER 65532:65532", `ENTRYPOINT ["/ayder"]`, `CMD ["serve"]`, `CMD ["/ayder", "health"]`,
		"VOLUME /data",
	} {
		if !strings.Contains(text, line) {
			t.Fatalf("the Dockerfile lacks %q", line)
		}
	}
	image := t.TempDir()
	// proc.BuildEnv turns cgo off: the image has nothing to link with.
	mustRun(t, root, "go", "build", "-o", filepath.Join(image, "ayder"), "./cmd/ayder")
	for _, dir := range []string{"data", "tmp"} {
		testkit.Must(t, os.Mkdir(filepath.Join(image, dir), 0o777))
		testkit.Must(t, os.Chown(filepath.Join(image, dir), 65532, 65532))
	}
	addr := freeAddr(t)
	environment := []string{"AYDER_LISTEN=" + addr, "RF_BEARER_TOKENS=dev", "AYDER_SERVER=http://" + addr}
	environment = append(environment, regexp.MustCompile(`AYDER_DATA_DIR=\S+`).FindAllString(text, -1)...)
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "/ayder", args...)
		cmd.Env, cmd.Dir = environment, "/"
		cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: image, Credential: &syscall.Credential{Uid: 65532, Gid: 65532}}
		return cmd
	}
	server := command("serve")
	server.Stderr = os.Stderr
	testkit.Must(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	testkit.Eventually(t, "a healthy container", func() bool { return command("health").Run() == nil })
	if out, err := command("topic", "create", "t", "--partitions", "1").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	produce := command("produce", "t")
	produce.Stdin = strings.NewReader("a\nb\n")
	if out, err := produce.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if out, err := command("consume", "t").CombinedOutput(); err != nil || !strings.Contains(string(out), "a\nb\n") {
		t.Fatalf("%v: %s", err, out)
	}
	testkit.Must(t, server.Process.Signal(syscall.SIGTERM))
	if err := server.Wait(); err != nil {
		t.Fatal("it does not stop as a container is stopped: ", err)
	}
}
