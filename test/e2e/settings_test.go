package e2e

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ayder/server/config"
	"ayder/test/testkit"
	"ayder/test/testkit/cluster"
	"ayder/test/testkit/proc"
)

// The bounds are those that a refusal names, so a new setting is tried by itself.
func TestStartsAtTheBoundsOfEverySetting(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	beside := map[string]string{ // what other settings must be, for the bounds of one to be allowed
		"request-line-bytes": "--head-bytes=1MiB",
		"head-bytes":         "--request-line-bytes=512",
		"body-bytes":         "--request-line-bytes=512 --head-bytes=1KiB --segment-bytes=128MiB --loops=1",
		"raft-heartbeat-ms":  "--raft-lease-ms=5 --raft-election-ms=1h",
		"raft-election-ms":   "--raft-lease-ms=5 --raft-heartbeat-ms=5",
		"raft-lease-ms":      "--raft-heartbeat-ms=1h --raft-election-ms=1h",
		"backup-keep":        "--backup-every=100ms",
	}
	for _, group := range config.Describe() {
		for _, f := range group.Flags {
			// A fixed port may be taken.
			if !slices.Contains([]string{"count", "size", "ms"}, f.Kind) || f.Name == "port" {
				continue
			}
			_, refusal := config.Parse([]string{"--" + f.Name + "=-1"}, func(string) string { return "" })
			for _, bound := range regexp.MustCompile(`from (\w+) to (\w+)`).FindStringSubmatch(refusal.Error())[1:] {
				arg := "--" + f.Name + "=" + bound
				t.Run(arg, func(t *testing.T) {
					if arg == "--segment-bytes=1GiB" {
						testkit.LongOnly(t) // it writes gigabytes
					}
					t.Parallel()
					o := proc.Options{Args: strings.Fields("--body-bytes=64KiB " + beside[f.Name] + " " + arg)}
					if group.Title == "Cluster" {
						o = cluster.Prepare(t, 1, o).Nodes[0].Settings()
					}
					s := proc.Begin(t, o)
					mustSay(t, s, "msg=serving")
					testkit.Eventually(t, "an answer", func() bool { _, err := s.Ready(); return err == nil })
				})
			}
		}
	}
}

func TestEnvironmentOfAContainer(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := proc.Run(t, proc.Options{Env: []string{
		"AYDER_PORT=tcp://" + testkit.MustFreeAddr(t), "AYDER_LOPS=2", "RF_BEARER_TOKENS=\"dev:one,two\"\n",
	}})
	mustServe(t, s)
	mustSay(t, s, "variables=[AYDER_PORT]", "did you mean AYDER_LOOPS?",
		"AYDER_BEARER_TOKENS: a token looks like a list")
	out, code := ayder(t, []string{"AYDER_TOKEN=dev\n", `AYDER_SERVER="http://` + s.Addr + `"`}, "topic", "list")
	if code != 0 {
		t.Errorf("the client in that environment: exit status %d: %s", code, out)
	}
}

func TestBlankTokensAreNotDevMode(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, variable := range []string{"RF_BEARER_TOKENS", "RF_BEARER_TOKENS_FILE"} {
		for _, blank := range []string{"\n", `""`} {
			s := proc.Begin(t, proc.Options{Env: []string{variable + "=" + blank}})
			code, err := s.Exit(testkit.HangGuard)
			if err != nil || code != exitSettings || !strings.Contains(s.Log(), variable[len("RF"):]+": ") {
				t.Errorf("%s=%q: exit status %d, %v: %s", variable, blank, code, err, s.Log())
			}
		}
	}
}

func TestUnitRestartsACrashButNotWrongSettings(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	unit := mustRead(t, "../../deploy/systemd/ayder.service")
	_, wrong := ayder(t, nil, "--loops=many")
	s := proc.Run(t, proc.Options{})
	if err := s.Signal(syscall.SIGQUIT); err != nil { // ends a Go program as a panic does
		t.Fatal(err)
	}
	crashed, _ := s.Exit(testkit.HangGuard)
	if crashed == 0 || crashed == wrong ||
		!strings.Contains(string(unit), fmt.Sprintf("\nRestartPreventExitStatus=%d\n", wrong)) {
		t.Errorf("a crash ends with %d, wrong settings with %d", crashed, wrong)
	}
}

func TestSecondServerOnADirectoryIsRefused(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o proc.Options) {
		s := proc.Run(t, o)
		mustServe(t, s)
		o.Dir = s.Dir
		said := refused(t, o)
		if !strings.Contains(said, "in use by another process") || !strings.Contains(said, s.Dir) {
			t.Errorf("the refusal: %s", said)
		}
		mustExit(t, 1, "in use", "check", s.Dir)
		mustServe(t, s)
		testkit.Must(t, s.Kill())
		mustServe(t, s.Again(t)) // a lock does not outlive its owner
	})
}

// The port is taken by another server, or by another program.
func TestTakenPortIsAClearError(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	eachBackend(t, func(t *testing.T, o proc.Options) {
		s := proc.Run(t, o)
		l, err := net.Listen("tcp", "127.0.0.1:0")
		testkit.Must(t, err)
		defer l.Close()
		for _, o.Port = range []int{s.Port, l.Addr().(*net.TCPAddr).Port} {
			said := refused(t, o)
			if !strings.Contains(said, "address already in use") || !strings.Contains(said, fmt.Sprint(":", o.Port)) {
				t.Errorf("the refusal: %s", said)
			}
		}
		mustServe(t, s)
	})
}
