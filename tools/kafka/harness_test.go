package kafka

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

// patience bounds every wait. Several JVMs on a busy machine are slow.
const patience = 4 * time.Minute

func TestMain(m *testing.M) {
	if name := os.Getenv(driverVariable); name != "" {
		driveGo(name, os.Args[1:])
		return
	}
	os.Exit(proc.Main(m))
}

// installed returns the directory that install.sh has made for something, or skips the test.
func installed(t *testing.T, what string) string {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join("..", "..", "bin", "kafka", what))
	testkit.Must(t, err)
	if _, err := os.Stat(dir); err != nil {
		t.Skipf("%s is not installed: run tools/kafka/install.sh", what)
	}
	return dir
}

// withListener adds a listener for Kafka's clients to o, and returns its address.
func withListener(t testing.TB, o proc.Options) (proc.Options, string) {
	addr := testkit.MustFreeAddr(t)
	o.Args = append([]string{"--kafka-listen", addr, "--segment-bytes", "32MiB"}, o.Args...)
	o.DefaultSizes = true
	return o, addr
}

func run(t testing.TB) (*proc.Server, string) {
	o, addr := withListener(t, proc.Options{})
	return proc.Run(t, o), addr
}

func connect(t testing.TB, addrs []string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(addrs...))...)
	testkit.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

// execute runs a command to its end, and returns what it has printed on each of its outputs.
func execute(t *testing.T, input string, argv ...string) (out, log string, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stderr = bytes.NewBufferString(input), &stderr
	stdout, err := cmd.Output()
	return string(stdout), stderr.String(), err
}

func output(t *testing.T, input string, argv ...string) string {
	t.Helper()
	out, log, err := execute(t, input, argv...)
	if err != nil {
		t.Fatalf("%v: %v\n%s\n%s", argv, err, out, log)
	}
	return out
}

// java starts a class from a directory of jars, with as little work for the JVM as can be.
func java(dir, class string) []string {
	return []string{
		"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-Xmx256m",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", dir + ":" + dir + "/*", class,
	}
}
