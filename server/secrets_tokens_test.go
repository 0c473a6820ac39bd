package server

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"ayder/internal/health"
	"ayder/internal/textfile"
	"ayder/server/config"
	"ayder/test/testkit"
)

func TestAnExampleTokenBeyondLoopbackIsReported(t *testing.T) {
	const local = "127.0.0.1:1109"
	for name, c := range map[string]struct {
		config config.Config
		want   int
	}{
		"the quick start": {config.Config{Listen: ":1109", BearerTokens: "dev"}, 1},
		"with roles":      {config.Config{Listen: ":1109", BearerTokens: "Zq8Lm3Vt7Rk2Xw9P:change-me@read"}, 1},
		"over TLS":        {config.Config{Listen: local, TLSListen: ":1443", BearerTokens: "change-me"}, 1},
		"for Kafka": {
			config.Config{Listen: local, Kafka: config.KafkaListener{Listen: ":9092"}, BearerTokens: "dev"}, 1,
		},
		"on loopback": {config.Config{Listen: local, BearerTokens: "change-me"}, 0},
		"a secret":    {config.Config{Listen: ":1109", BearerTokens: "Zq8Lm3Vt7Rk2Xw9P"}, 0},
	} {
		var log bytes.Buffer
		tokens, err := loadTokens(textfile.OS, &c.config, slog.New(slog.NewTextHandler(&log, nil)))
		testkit.Must(t, err)
		l := &health.List{}
		for _, p := range exampleTokenProblems(tokens, &c.config) {
			l.Add(p)
		}
		warnings := strings.Count(log.String(), `WARN msg="its token`)
		if len(l.Problems) != c.want || l.Wrong() != 0 || warnings != c.want {
			t.Errorf("%s: %+v, and the log has %s", name, l, &log)
		}
	}
}

func TestAnExampleTokenIsKeptFromReaders(t *testing.T) {
	s, err := Open(*storeOptions(t, "--listen=127.0.0.1:0"))
	testkit.Must(t, err)
	defer func() {
		s.Abort()
		testkit.Must(t, s.Serve())
	}()
	open := *s.secrets.c
	open.Listen = ":1109"
	s.secrets.c = &open
	var admin, reader health.List
	s.problems(&admin, true, true)
	s.problems(&reader, true, false)
	if admin.Counts[health.ExampleToken] != 1 || reader.Counts[health.ExampleToken] != 0 {
		t.Errorf("an admin gets %v, and a reader %v", admin, reader)
	}
}
