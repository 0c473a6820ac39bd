package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"ayder/internal/config"
	"ayder/internal/testkit"
	"ayder/internal/testkit/proc"
)

// tinyLog makes a start cheap.
var tinyLog = []string{"--segment-bytes=4MiB", "--body-bytes=64KiB"}

func mustSay(t *testing.T, s *proc.Server, texts ...string) {
	t.Helper()
	for _, text := range texts {
		must(t, s.WaitLog(text, testkit.HangGuard))
	}
}

// launched starts a server for a test and does not wait for it.
func launched(t *testing.T, o proc.Options) *proc.Server {
	t.Helper()
	s, err := proc.Launch(withBinary(t, o))
	must(t, err)
	t.Cleanup(func() { mustKill(t, s) })
	return s
}

// The bounds are those that a refusal names, so a new setting is tried by itself.
func TestStartsAtTheBoundsOfEverySetting(t *testing.T) {
	volume(t)
	t.Parallel()
	beside := map[string]string{ // what other settings must be, for the bounds of one to be allowed
		"request-line-bytes": "--head-bytes=1MiB",
		"head-bytes":         "--request-line-bytes=512",
		"body-bytes":         "--request-line-bytes=512 --head-bytes=1KiB --segment-bytes=128MiB --loops=1",
		"raft-heartbeat-ms":  "--raft-lease-ms=5 --raft-election-ms=1h",
		"raft-election-ms":   "--raft-lease-ms=5 --raft-heartbeat-ms=5",
		"raft-lease-ms":      "--raft-heartbeat-ms=1h --raft-election-ms=1h",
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
					if arg == "--segment-bytes=1GiB" && !full() {
						t.Skip("writes gigabytes")
					}
					o := proc.Options{Args: slices.Concat(tinyLog, strings.Fields(beside[f.Name]), []string{arg})}
					if group.Title == "Cluster" {
						o = newGroup(t, 1, o).nodes[0].options
					}
					s := launched(t, o)
					mustSay(t, s, "msg=serving")
					testkit.Eventually(t, "an answer", func() bool { _, err := s.Ready(); return err == nil })
				})
			}
		}
	}
}

func TestEnvironmentOfAContainer(t *testing.T) {
	s := proc.Run(t, proc.Options{Args: tinyLog, Env: []string{
		"AYDER_PORT=tcp://10.43.5.6:1109", "AYDER_LOPS=2", "RF_BEARER_TOKENS=\"dev:one,two\"\n",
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
	for _, variable := range []string{"RF_BEARER_TOKENS", "RF_BEARER_TOKENS_FILE"} {
		for _, blank := range []string{"\n", `""`} {
			s := launched(t, proc.Options{Env: []string{variable + "=" + blank}})
			code, err := s.Exit(testkit.HangGuard)
			if err != nil || code != exitSettings || !strings.Contains(s.Log(), variable[len("RF"):]+": ") {
				t.Errorf("%s=%q: exit status %d, %v: %s", variable, blank, code, err, s.Log())
			}
		}
	}
}

func TestUnitRestartsACrashButNotWrongSettings(t *testing.T) {
	unit := mustRead(t, deployed(t, "deploy/systemd/ayder.service"))
	_, wrong := ayder(t, nil, "--loops=many")
	s := proc.Run(t, proc.Options{Args: tinyLog})
	if err := s.Signal(syscall.SIGQUIT); err != nil { // ends a Go program as a panic does
		t.Fatal(err)
	}
	crashed, _ := s.Exit(testkit.HangGuard)
	if crashed == 0 || crashed == wrong ||
		!strings.Contains(string(unit), fmt.Sprintf("\nRestartPreventExitStatus=%d\n", wrong)) {
		t.Errorf("a crash ends with %d, wrong settings with %d", crashed, wrong)
	}
}

func TestAddedMembersHaveIdsThatCanStart(t *testing.T) {
	t.Parallel()
	g := runGroup(t, 1, proc.Options{})
	for id, want := range map[string]int{
		"n 2": 400, "n:2": 400, "-n": 400, "nö": 400, strings.Repeat("n", 64): 400, "N1": 409,
	} {
		body := fmt.Appendf(nil, `{"node_id":%q,"advertise_addr":%q}`, id, freeAddr(t))
		if r := g.any("POST", "/ha/membership/add", body); r.Status != want || !strings.Contains(string(r.Body), id) {
			t.Errorf("%s: %s", id, &r)
		}
	}
}
