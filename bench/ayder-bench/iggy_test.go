package main

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestIggySend(t *testing.T) {
	zeros := func(n int) string { return strings.Repeat("00", n) }
	message := zeros(52) + "02000000" + zeros(8) + "6869"
	want := "bc000000" + "65000000" + // size, command
		"10000000" + "020174" + "020174" + "020400000000" + "02000000" + // stream, topic, partition, count
		zeros(4) + "42000000" + zeros(8) + zeros(4) + "84000000" + zeros(8) + message + message
	if got := hex.EncodeToString(iggyRequest(iggySend, iggyBatch("t", []byte("hi"), 2))); got != want {
		t.Errorf("request\n%s, want\n%s", got, want)
	}
}

func TestIggyReply(t *testing.T) {
	d := &iggyDialect{}
	for status, failure := range map[int]string{0: "", 40: "status 40"} {
		checkReply(t, d, iggyBytes{}.uint32(status).uint32(0), failure)
	}
	if _, err := d.reply([]byte("HTTP/1.1 400")); !errors.Is(err, errNotIggy) {
		t.Errorf("another protocol: %v", err)
	}
}

func TestIggyRefusesALogin(t *testing.T) {
	server := struct {
		io.Reader
		io.Writer
	}{bytes.NewReader(iggyBytes{}.uint32(42).uint32(0)), io.Discard}
	if err := (&iggyDialect{}).greet(server, 0); err != iggyStatus(42) {
		t.Errorf("got %v", err)
	}
}
