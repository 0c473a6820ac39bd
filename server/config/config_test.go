package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"
)

// none is an empty environment.
func none(string) string { return "" }

// environment is an environment made of "NAME=text" pairs.
func environment(pairs ...string) func(string) string {
	values := make(map[string]string)
	for _, pair := range pairs {
		name, text, _ := strings.Cut(pair, "=")
		values[name] = text
	}
	return func(name string) string { return values[name] }
}

// everySetting calls fn for each row of a table bound to c.
func everySetting(c *Config, fn func(s setting)) {
	for _, g := range table(c) {
		for _, s := range g.settings {
			fn(s)
		}
	}
}

func TestDefaults(t *testing.T) {
	got, err := Parse(nil, none)
	if err != nil {
		t.Fatal(err)
	}
	want := Config{
		Backend: "auto", DataDir: "./data", SegmentBytes: 64 << 20, TailBytes: 256 << 20, CommitsInFlight: 2,
		RocketBytes:   4 << 30,
		CommitTimeout: 5 * time.Second, AutoCreate: true, PartitionsDefault: 8, IdempotencyWindow: time.Hour,
		KafkaJoinDelay:   3 * time.Second,
		KafkaSession:     45 * time.Second,
		CompressAfter:    hour,
		CompressBatches:  "auto",
		Backup:           Backup{Every: 10 * time.Second, Keep: 720 * time.Hour, Reread: 720 * time.Hour},
		Tier:             Tier{KeepDeleted: 720 * time.Hour},
		GroupRetention:   35 * 24 * time.Hour,
		IdempotencyKeys:  1_000_000,
		IdempotencyBytes: 2 * gib,
		Compat:           "off",
		CommitIs:         "next", RequestLineBytesMax: 8 << 10, HeadBytesMax: 32 << 10, HeadFieldsMax: 100,
		HAForward:    true,
		BodyBytesMax: 8 << 20, UploadBytes: 256 << 20,
		HeadTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, ConnsMax: 65536, OutputBytesMax: 1 << 20,
		SlowProblemAfter: 500 * time.Millisecond,
		ServerTiming:     true, SlowAfter: 10 * time.Millisecond, StreamPollTimeout: 20 * time.Second,
		LogLevel: "info", LogFormat: "text", ShutdownTimeout: 10 * time.Second, GCPercent: 400,
		RaftLeaderSync: "parallel", RaftHeartbeat: 300 * time.Millisecond, RaftElection: 300 * time.Millisecond,
		RaftLease: 200 * time.Millisecond, RaftCommitTimeout: 5 * time.Millisecond, RaftPriorityHold: 10 * time.Second,
	}
	if got != want {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if err := got.Resolve(); err != nil || got.Listen != "127.0.0.1:1109" || got.Loops < 1 || got.TLSListen != "" {
		t.Errorf("resolved to %+v, %v", got, err)
	}
}

// TestEveryFieldHasOneSetting sets every row to a value other than its default and finds every
// field of Config changed.
func TestEveryFieldHasOneSetting(t *testing.T) {
	var c Config
	var args, env []string
	everySetting(&c, func(s setting) {
		other := acceptable(s)
		if s.flag == "" {
			env = append(env, s.env+"="+other)
		} else {
			args = append(args, "--"+s.flag+"="+other)
		}
	})
	c, err := Parse(args, environment(env...))
	if err != nil {
		t.Fatal(err)
	}
	initial, err := Parse(nil, none)
	if err != nil {
		t.Fatal(err)
	}
	fields, defaults := reflect.ValueOf(c), reflect.ValueOf(initial)
	rows := 0
	everySetting(&c, func(setting) { rows++ })
	settings := 0
	var reaches func(set, initial reflect.Value)
	reaches = func(set, initial reflect.Value) {
		for i := range set.NumField() {
			switch f := set.Type().Field(i); {
			case f.Name == "HA" || !f.IsExported(): // made from the others
			case f.Type.Kind() == reflect.Struct:
				reaches(set.Field(i), initial.Field(i))
			default:
				settings++
				if set.Field(i).Equal(initial.Field(i)) {
					t.Errorf("no setting reaches %s.%s", set.Type(), f.Name)
				}
			}
		}
	}
	reaches(fields, defaults)
	if rows != settings {
		t.Errorf("%d settings for %d fields", rows, settings)
	}
}

// acceptable is a text that the setting takes and that is not its default.
func acceptable(s setting) string {
	texts := []string{"true", "false", "9", "99", "7777", "512KiB", "5MiB", "x"}
	if choice, ok := s.to.(choiceValue); ok {
		texts = choice.words
	}
	for _, text := range texts {
		if text != s.initial && s.to.set(text) == nil {
			return text
		}
	}
	panic("bug: the test knows no text for " + s.env)
}

// TestTableIsSound keeps the rules that a new row could break.
func TestTableIsSound(t *testing.T) {
	seen := make(map[string]bool)
	var c Config
	everySetting(&c, func(s setting) {
		if err := s.to.set(s.initial); err != nil {
			t.Errorf("%s: default %q: %v", s.env, s.initial, err)
		}
		stem := strings.TrimPrefix(s.env, "AYDER_")
		if stem == s.env {
			t.Errorf("%s lacks the prefix AYDER_", s.env)
		}
		if s.flag == "help" || seen[stem] || (s.flag != "" && seen["--"+s.flag]) {
			t.Errorf("%s: used twice", s.env)
		}
		seen[stem], seen["--"+s.flag] = true, true
		if _, isSecret := s.to.(secretValue); isSecret != (s.flag == "") {
			t.Errorf("%s: secrets, and only they, have no flag", s.env)
		}
		if isTime := strings.HasPrefix(s.to.kind(), "ms"); isTime != strings.HasSuffix(s.env, "_MS") {
			t.Errorf("%s: times, and only they, end in _MS", s.env)
		}
		if s.help == "" || strings.HasSuffix(s.help, ".") || len(s.help) > 90 {
			t.Errorf("%s: help is %q", s.env, s.help)
		}
	})
}

func TestPrecedence(t *testing.T) {
	tests := []struct {
		args []string
		env  []string
		want time.Duration
	}{
		{nil, nil, 5 * time.Second},
		{nil, []string{"RF_COMMIT_TIMEOUT_MS=250"}, 250 * time.Millisecond},
		{nil, []string{"AYDER_COMMIT_TIMEOUT_MS=251"}, 251 * time.Millisecond},
		{nil, []string{"RF_COMMIT_TIMEOUT_MS=252", "AYDER_COMMIT_TIMEOUT_MS=252"}, 252 * time.Millisecond},
		{nil, []string{"RF_COMMIT_TIMEOUT_MS="}, 5 * time.Second},
		{[]string{"--commit-timeout", "2s"}, []string{"RF_COMMIT_TIMEOUT_MS=250"}, 2 * time.Second},
		{[]string{"--commit-timeout=3000"}, []string{"RF_COMMIT_TIMEOUT_MS=nonsense"}, 3 * time.Second},
		{[]string{"--commit-timeout=1s", "--commit-timeout=4s"}, nil, 4 * time.Second},
	}
	for _, tt := range tests {
		c, err := Parse(tt.args, environment(tt.env...))
		if err != nil || c.CommitTimeout != tt.want {
			t.Errorf("%v %v: %v, %v, want %v", tt.args, tt.env, c.CommitTimeout, err, tt.want)
		}
	}
}

func TestBooleans(t *testing.T) {
	for text, want := range map[string]bool{
		"--auto-create": true, "--auto-create=false": false, "--auto-create=OFF": false, "--auto-create=1": true,
		"--auto-create=no": false,
	} {
		if c, err := Parse([]string{text}, none); err != nil || c.AutoCreate != want {
			t.Errorf("%s: %v, %v", text, c.AutoCreate, err)
		}
	}
}

func TestFaultsNameTheSetting(t *testing.T) {
	tests := []struct {
		args []string
		env  []string
		want string
	}{
		{
			[]string{"--segment-bytes=1"},
			nil,
			`--segment-bytes="1": want a size from 4MiB to 1GiB, in bytes or with KB to TB`,
		},
		{[]string{"--segment-bytes=64m"}, nil, `--segment-bytes="64m": want a size`},
		{[]string{"--partitions", "0"}, nil, `--partitions="0": want a number from 1 to 1024`},
		{[]string{"--backend=epoll"}, nil, `--backend="epoll": want one of auto, uring, evio`},
		{[]string{"--dev=maybe"}, nil, `--dev="maybe": want true or false`},
		{
			nil,
			[]string{"RF_COMMIT_TIMEOUT_MS=-1"},
			`RF_COMMIT_TIMEOUT_MS="-1": want a time from 1ms to 1h0m0s, in milliseconds or with ms, s, m, h, d or w`,
		},
		{nil, []string{"AYDER_COMMIT_TIMEOUT_MS=1 s"}, `AYDER_COMMIT_TIMEOUT_MS="1 s": want a time`},
		{nil, []string{"RF_COMMIT_IS=first"}, `RF_COMMIT_IS="first": want one of next, last`},
		{nil, []string{"RF_TLS_CERT=a", "AYDER_TLS_CERT=b"}, "AYDER_TLS_CERT and RF_TLS_CERT are both set"},
		{[]string{"--lisen=:1"}, nil, "unknown flag --lisen; did you mean --listen?"},
		{[]string{"--datadir", "x"}, nil, "unknown flag --datadir; did you mean --data-dir?"},
		{[]string{"--no-such-thing-at-all"}, nil, "unknown flag --no-such-thing-at-all; serve --help lists all flags"},
		{[]string{"--bearer-tokens=x"}, nil, "unknown flag --bearer-tokens"},
		{[]string{"-x"}, nil, "unknown flag -x; serve --help lists all flags"},
		{[]string{"--listen"}, nil, "flag needs an argument: --listen"},
		{[]string{"serve", "--dev"}, nil, `unexpected argument "serve"`},
	}
	for _, tt := range tests {
		c, err := Parse(tt.args, environment(tt.env...))
		if err == nil || !strings.HasPrefix(err.Error(), tt.want) || c != (Config{}) {
			t.Errorf("%v %v: %v, want %s", tt.args, tt.env, err, tt.want)
		}
	}
}

func TestAllFaultsAreReportedAtOnce(t *testing.T) {
	_, err := Parse([]string{"--loops=-1", "--conns=x"}, environment("RF_COMMIT_IS=?"))
	if err == nil || strings.Count(err.Error(), "\n") != 2 {
		t.Errorf("want three lines, got %v", err)
	}
}

func TestSecretsAreNeverShown(t *testing.T) {
	c, err := Parse(nil, environment("RF_BEARER_TOKENS=hunter2"))
	if err != nil || string(c.BearerTokens) != "hunter2" {
		t.Fatalf("%q, %v", string(c.BearerTokens), err)
	}
	var out bytes.Buffer
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q"} {
		fmt.Fprintf(&out, verb+"\n", c)
		fmt.Fprintf(&out, verb+"\n", c.BearerTokens)
	}
	slog.New(slog.NewJSONHandler(&out, nil)).Info("x", "config", c, "secret", c.BearerTokens)
	slog.New(slog.NewTextHandler(&out, nil)).Info("x", "config", c, "secret", c.BearerTokens)
	if err := json.NewEncoder(&out).Encode(c); err != nil {
		t.Error(err)
	}
	if strings.Contains(out.String(), "hunter2") {
		t.Errorf("printed %s", out.String())
	}
	if Secret("").String() != "" {
		t.Error("an empty secret looks like one")
	}
}

func TestHelp(t *testing.T) {
	if _, err := Parse([]string{"--dev", "--help"}, none); !errors.Is(err, ErrHelp) {
		t.Errorf("--help: %v", err)
	}
	if _, err := Parse([]string{"-h"}, none); !errors.Is(err, ErrHelp) {
		t.Errorf("-h: %v", err)
	}
	var out bytes.Buffer
	if err := Help(&out); err != nil {
		t.Fatal(err)
	}
	text := out.String()
	var c Config
	everySetting(&c, func(s setting) {
		for _, part := range []string{"--" + s.flag, s.env, s.help} {
			if !strings.Contains(text, part) {
				t.Errorf("help does not mention %q", part)
			}
		}
	})
	for _, part := range []string{
		"Storage:\n", "  --segment-bytes size  [AYDER_SEGMENT_BYTES]  (default 64MiB)\n        size of one log segment",
		"  AYDER_BEARER_TOKENS=secret\n", "  --backend auto|uring|evio  [AYDER_BACKEND]  (default auto)\n",
	} {
		if !strings.Contains(text, part) {
			t.Errorf("help lacks %q:\n%s", part, text)
		}
	}
}

func TestHelpOpensWithTenCommonSettings(t *testing.T) {
	var out bytes.Buffer
	if err := Help(&out); err != nil {
		t.Fatal(err)
	}
	first, _, _ := strings.Cut(out.String(), "\n\n")
	var got []string
	for _, m := range regexp.MustCompile(`(?m)^  ([\w-]+)`).FindAllStringSubmatch(first, -1) {
		got = append(got, m[1])
	}
	want := strings.Fields("--listen --data-dir AYDER_BEARER_TOKENS --bearer-tokens-file --tls-cert --tls-key " +
		"--backup-to --kafka-listen --memory-limit --log-level")
	if !strings.HasPrefix(first, "Common settings:\n") || !reflect.DeepEqual(got, want) {
		t.Errorf("help opens with %q:\n%s", got, first)
	}
}

func TestEverySettingIsListedOnce(t *testing.T) {
	var out bytes.Buffer
	if err := Help(&out); err != nil {
		t.Fatal(err)
	}
	described := map[string][]string{} // the manual page's groups, by variable
	for _, g := range Describe() {
		for _, f := range g.Flags {
			described[f.Env] = append(described[f.Env], g.Title)
		}
	}
	for _, g := range table(new(Config)) {
		for _, s := range g.settings {
			if n := strings.Count(out.String(), "["+s.env+"]") + strings.Count(out.String(), "  "+s.env+"="); n != 1 {
				t.Errorf("help lists %s %d times", s.env, n)
			}
			if in := described[s.env]; len(in) != 1 || in[0] != g.title {
				t.Errorf("the manual page has %s under %q, want %q", s.env, in, g.title)
			}
		}
	}
}

func TestHelpReportsAFailedWriter(t *testing.T) {
	if err := Help(failing{}); !errors.Is(err, errFull) {
		t.Errorf("%v", err)
	}
}

var errFull = errors.New("full")

type failing struct{}

func (failing) Write([]byte) (int, error) { return 0, errFull }
