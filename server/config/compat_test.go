package config

import (
	"strings"
	"testing"
)

func TestPortsOfTheCProgram(t *testing.T) {
	for _, c := range []struct {
		args, port string
		env        []string
	}{
		{"-p 7", ":7", []string{"PORT=8"}},
		{"", ":8", []string{"PORT=8"}},
		{"", ":9", []string{"PORT=8", "RF_HTTP_PORT=9"}},
		{"--listen localhost:6", ":6", []string{"PORT=8"}},
		{"", ":1109", []string{"PORT=/dev/ttyS0"}},
		{"", ":7001", clusterOf("a", "a:127.0.0.1:7000:1", "PORT=8")},
	} {
		if got, err := resolve(strings.Fields(c.args), c.env...); err != nil || !strings.HasSuffix(got.Listen, c.port) {
			t.Errorf("%v: %s, %v", c, got.Listen, err)
		}
	}
}

func TestCompatChangesTheDefaultOfCommits(t *testing.T) {
	for args, want := range map[string]string{"--workers 3": "last", "--workers=3 --commit-is next": "next"} {
		if c, err := resolve(strings.Fields(args), "RF_COMPAT=c"); err != nil || c.CommitIs != want || c.Loops != 3 {
			t.Errorf("%s: %q, %d loops, %v", args, c.CommitIs, c.Loops, err)
		}
	}
}

func TestEnvironmentFileFromWindows(t *testing.T) {
	c, err := resolve(nil, "\uFEFFRF_BEARER_TOKENS=secret\r", "AYDER_LOOPS=\uFEFF3\r\n",
		"AYDER_DATA_DIR=\r", "AYDER_PORT=\r")
	if err != nil || c.BearerTokens != "secret" || c.Loops != 3 || c.DataDir != "./data" {
		t.Errorf("%+v, %v", c, err)
	}
	if _, err := resolve(nil, "AYDER_DATA_DIR=d\rAYDER_PORT=1"); err == nil || !strings.Contains(err.Error(), "CR") {
		t.Errorf("lines that end in CR alone: %v", err)
	}
	for _, name := range []string{"RF_BEARER_TOKENS", "RF_BEARER_TOKENS_FILE"} {
		if c, _ := resolve(nil, name+"=\r"); c.DevMode() {
			t.Errorf("a blank %s means dev mode", name)
		}
	}
}
