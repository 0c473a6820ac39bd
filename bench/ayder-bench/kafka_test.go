package main

import (
	"encoding/hex"
	"errors"
	"slices"
	"testing"
)

func TestKafkaBatch(t *testing.T) {
	// The same batch as MemoryRecords.withRecords of kafka-clients 4.4.0 encodes it.
	const want = "000000000000000000000043ffffffff02243f2c8e0000000000010000018bcfe568000000018bcf" +
		"e56800ffffffffffffffffffffffffffff00000002100000000104686900100000020104686900"
	if got := hex.EncodeToString(kafkaBatch([]byte("hi"), 2, 1_700_000_000_000)); got != want {
		t.Errorf("batch\n%s, want\n%s", got, want)
	}
}

func kafkaAnswer(code int) []byte {
	head := kafkaBytes{}.int32(0).int32(1).string("bench").int32(1).int32(0)
	return kafkaBytes{}.bytes(head.int16(code).int64(7).int64(-1).int64(0).int32(0))
}

// checkReply wants d to wait for the whole answer, and then to take no more than that.
func checkReply(t *testing.T, d dialect, answer []byte, failure string) {
	t.Helper()
	for cut := range answer {
		if r, err := d.reply(answer[:cut]); err != nil || r.used != 0 || r.need > len(answer) {
			t.Errorf("failure %q, cut at %d: %+v, %v", failure, cut, r, err)
		}
	}
	if r, err := d.reply(slices.Repeat(answer, 2)); err != nil || r.used != len(answer) || r.failure != failure {
		t.Errorf("failure %q: %+v, %v", failure, r, err)
	}
}

func TestKafkaReply(t *testing.T) {
	d := &kafkaDialect{topic: "bench"}
	for code, failure := range map[int]string{0: "", 6: "error code 6", -1: "error code -1"} {
		checkReply(t, d, kafkaAnswer(code), failure)
	}
	if _, err := d.reply([]byte("HTTP/1.1 400")); !errors.Is(err, errNotKafka) {
		t.Errorf("another protocol: %v", err)
	}
}
