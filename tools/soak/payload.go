package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"ayder/test/testkit"
)

// note is a message. Its content is derived from these fields and includes them, so it can be checked on its own
// wherever it turns up, and against the few bytes that its writer remembers.
type note struct {
	Topic  string `json:"topic"`
	Writer string `json:"writer"`
	N      int    `json:"n"`      // counts the writer's messages; also its time in milliseconds
	Key    bool   `json:"key"`    // its key is its id
	Header bool   `json:"header"` // so is its header Id
	Pad    int    `json:"pad"`    // its text has its id so many times
}

func (n *note) id() string { return fmt.Sprintf("%s-%d", n.Writer, n.N) }

// value is the message's bytes.
func (n *note) value() []byte {
	return fmt.Appendf(nil, `{"topic":%q,"writer":%q,"n":%d,"key":%t,"header":%t,"pad":%d,"text":"%s"}`,
		n.Topic, n.Writer, n.N, n.Key, n.Header, n.Pad, strings.Repeat(n.id()+".", n.Pad))
}

// read takes a message apart that was read from a topic, and reports whether all of it belongs together.
func read(topic string, m *testkit.Message) (n note, err error) {
	if json.Unmarshal(m.ValueB64, &n) != nil || n.Topic != topic || !bytes.Equal(n.value(), m.ValueB64) {
		return n, fmt.Errorf("%s, offset %d: not a message as it was written there: %.300q",
			topic, m.Offset, m.ValueB64)
	}
	var key, header string
	if n.Key {
		key = n.id()
	}
	if n.Header {
		header = n.id()
	}
	if string(m.KeyB64) != key || m.Headers["Id"] != header {
		return n, fmt.Errorf("%s, offset %d: message %s has the key %q and the headers %v",
			topic, m.Offset, n.id(), m.KeyB64, m.Headers)
	}
	return n, nil
}
