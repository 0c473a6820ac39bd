package main

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
	"ayder/test/testkit/proc"
	"ayder/tools/internal/program"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestUsageErrors(t *testing.T) {
	for want, args := range map[string][]string{
		`unknown kind "cats"`: {"-only", "log,cats"},
		"unexpected argument": {"now"},
		"are above 0":         {"-clients", "0"},
	} {
		var out, errs bytes.Buffer
		if code := run(args, &out, &errs); code != 2 || !strings.Contains(errs.String(), want) {
			t.Errorf("%v: exit status %d and %q, want 2 and something with %q", args, code, errs.String(), want)
		}
	}
}

// A program that never becomes ready is a failure, not a hang and not a success.
func TestAServerThatEndsFailsTheTrial(t *testing.T) {
	var out, errs bytes.Buffer
	t.Setenv("TMPDIR", t.TempDir())
	if code := run([]string{"-bin", "/bin/false"}, &out, &errs); code != 1 {
		t.Errorf("exit status %d:\n%s%s", code, out.String(), errs.String())
	}
}

// Whatever two messages exchange shows.
func TestMessagesThatAreMixedUpShow(t *testing.T) {
	one := note{Topic: "t", Writer: "w", N: 1, Key: true, Header: true, Pad: 2}
	other := one
	other.N = 2
	message := func(n, key, header note) *testkit.Message {
		return &testkit.Message{
			ValueB64: n.value(), KeyB64: []byte(key.id()), Headers: map[string]string{"Id": header.id()},
		}
	}
	if got, err := read("t", message(one, one, one)); err != nil || got != one {
		t.Errorf("%+v, %v", got, err)
	}
	half := message(one, one, one)
	copy(half.ValueB64[len(half.ValueB64)-8:], other.value()[len(half.ValueB64)-8:])
	for what, m := range map[string]*testkit.Message{
		"another's key":    message(one, other, one),
		"another's header": message(one, one, other),
		"half a value":     half,
	} {
		if _, err := read("t", m); err == nil {
			t.Errorf("%s is not seen", what)
		}
	}
	if _, err := read("u", message(one, one, one)); err == nil {
		t.Error("a message of another topic is not seen")
	}
}

func TestIdleMetrics(t *testing.T) {
	if err := checkIdleMetrics("ayder_http_connections 1\nayder_streams_open 0\nayder_topics 7\n"); err != nil {
		t.Error(err)
	}
	for _, held := range []string{
		"ayder_http_connections 2", "ayder_streams_open 1", `ayder_queue_depth{loop="0",queue="parked_replies"} 3`,
	} {
		if err := checkIdleMetrics(held + "\n"); err == nil || !strings.Contains(err.Error(), held) {
			t.Errorf("%s: %v", held, err)
		}
	}
}

func TestWorkThatIsNeverDoneFailsTheTrial(t *testing.T) {
	testkit.Slow(t)
	var out bytes.Buffer
	lazy := &trial{out: &out, dir: t.TempDir(), options: options{
		Workplace: program.Workplace{Bin: proc.Binary(t)}, duration: time.Millisecond, loops: 1, clients: 1,
		kinds: []kind{{"look", newStatusClient, []string{"closely"}}},
		flags: testkit.SmallLog,
	}}
	err := lazy.run()
	if killed := lazy.kill(); err == nil || killed != nil || !strings.Contains(out.String(), "never done: look") {
		t.Errorf("%v, %v: %s", err, killed, &out)
	}
}

func TestSoak(t *testing.T) {
	testkit.Slow(t)
	duration := testkit.BriefOrLong("1s", "15s")
	loopCounts := []string{"4", "1"}
	for i, backend := range proc.Backends(t) {
		for _, loops := range testkit.BriefOrLong(loopCounts[i:i+1], loopCounts) {
			t.Run(backend+" "+loops, func(t *testing.T) {
				t.Setenv("TMPDIR", t.TempDir())
				var out bytes.Buffer
				code := run([]string{
					"-bin", proc.Binary(t), "-duration", duration, "-backend", backend, "-loops", loops,
					"--", "--segment-bytes=8MiB", "--body-bytes=2MiB",
				}, &out, &out)
				t.Log(&out)
				if code != 0 {
					t.Errorf("exit status %d", code)
				}
			})
		}
	}
}
