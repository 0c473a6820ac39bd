package manual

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

// imageBuild is the Dockerfile's command that builds the program, after the defaults of its arguments.
func imageBuild(t *testing.T) (defaults, command string) {
	t.Helper()
	for line := range strings.Lines(read(t, "Dockerfile")) {
		if arg, ok := strings.CutPrefix(line, "ARG "); ok {
			defaults += "export " + arg
		}
		if run, ok := strings.CutPrefix(line, "RUN "); ok && strings.Contains(run, "make build") {
			return defaults, run
		}
	}
	t.Fatal("the Dockerfile builds nothing")
	return "", ""
}

func TestImageHasTheVersionOfItsSource(t *testing.T) {
	t.Parallel()
	tool(t, "make")
	version := strings.Fields(mustRun(t, root, proc.Binary(t), "version"))[1]
	defaults, command := imageBuild(t)
	out := mustRun(t, root, "sh", "-c", defaults+"export MAKEFLAGS=n; "+command)
	if !strings.Contains(out, " main.version="+version+" ") {
		t.Errorf("it is not built as %s: %s", version, out)
	}
}

// buildImage builds the program as the Dockerfile does, from what .dockerignore lets through, and returns a directory
// that holds nothing else.
func buildImage(t *testing.T) string {
	t.Helper()
	source := t.TempDir()
	for line := range strings.Lines(read(t, ".dockerignore")) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "!"); ok {
			proc.CopySource(t, source, name)
		}
	}
	defaults, command := imageBuild(t)
	mustRun(t, source, "sh", "-c", defaults+"VERSION=given; "+command)
	if out := mustRun(t, source, "bin/ayder", "version"); !strings.Contains(out, "given") {
		t.Errorf("it lacks the version that was given: %s", out)
	}
	return filepath.Join(source, "bin")
}

// addZones runs the Dockerfile's command that copies the time zones, and adds one as a mount of newer ones would.
func addZones(t *testing.T, dockerfile, image string) {
	t.Helper()
	const zones = "/usr/share/zoneinfo"
	line := regexp.MustCompile(`(?m)^RUN (zones=.*)`).FindStringSubmatch(dockerfile)[1]
	mustRun(t, image, "sh", "-c", strings.ReplaceAll(line, "/image", image))
	if _, err := os.Stat(zones + "/Asia/Tokyo"); err == nil {
		_, err = os.Stat(image + zones + "/Asia/Tokyo")
		testkit.Must(t, err)
	}
	// The smallest file of version 1: no transitions, and one type of time, 20,700 seconds ahead.
	file := "TZif" + strings.Repeat("\x00", 35) + "\x01\x00\x00\x00\x04" + "\x00\x00\x50\xdc\x00\x00NEW\x00"
	testkit.Must(t, os.MkdirAll(image+zones+"/Mounted", 0o755))
	testkit.Must(t, os.WriteFile(image+zones+"/Mounted/Zone", []byte(file), 0o644))
}

// The image, without an engine: a root directory with what the Dockerfile puts there and nothing else, its user, its
// environment, its entry point, and its health check.
func TestImageServesFromAnEmptyRoot(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	proc.NotEmulated(t, "the emulator is not in the image")
	tool(t, "make")
	text := read(t, "Dockerfile")
	for _, line := range []string{
		"FROM scratch", "USER 65532:65532", `ENTRYPOINT ["/ayder"]`, `CMD ["serve"]`, `CMD ["/ayder", "health"]`,
		"VOLUME /data",
	} {
		if !strings.Contains(text, line) {
			t.Fatalf("the Dockerfile lacks %q", line)
		}
	}
	image := buildImage(t)
	if os.Getuid() != 0 {
		t.Skip("changing the root takes root")
	}
	for _, dir := range []string{"data", "tmp"} {
		testkit.Must(t, os.Mkdir(filepath.Join(image, dir), 0o777))
		testkit.Must(t, os.Chown(filepath.Join(image, dir), 65532, 65532))
	}
	addr := testkit.MustFreeAddr(t)
	host, port, _ := strings.Cut(addr, ":")
	ofImage := strings.Replace(regexp.MustCompile(`(?m)^ENV (.*)`).FindStringSubmatch(text)[1], "=:", "="+host+":", 1)
	environment := append(strings.Fields(ofImage), "PORT="+port, "RF_BEARER_TOKENS=dev")
	addZones(t, text, image)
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
	environment = append(environment, "AYDER_SERVER=http://"+addr)
	out, err := command("schedule", "set", "s", "@daily", "ticks", "--zone", "Mounted/Zone").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "+05:45") {
		t.Errorf("it does not use the zones that are mounted: %v: %s", err, out)
	}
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
