package main

import (
	"encoding/json"
	"fmt"
	"strings"

	"ayder/test/testkit"
)

// follower streams its own topic, and produces each message after reading the previous one. It drops a stream after
// some messages and continues with another, perhaps of a different kind; nothing may be missing or duplicated.
type follower struct {
	*client
	owned
	token  string // of the feed
	read   int    // messages that streams have brought
	fed    int    // and feeds,
	cursor string // up to here

	resume string // the id with which a stream goes on behind what was read, also in a topic made anew; empty: none
}

func newFollower(c *client) workload { return &follower{client: c, owned: owned{topic: c.name}} }

func (f *follower) audit() error { return f.compareAll(f.client) }

func (f *follower) step() error {
	if f.parts == nil {
		f.parts = make([]part, 1)
		return f.begin()
	}
	if len(f.parts[0].notes) > logMessagesMax {
		if err := f.audit(); err != nil {
			return err
		}
		if _, err := f.do(remove("/broker/topics/"+f.topic), 200); err != nil {
			return err
		}
		f.parts[0] = part{}
		f.read = 0
		f.fed = 0
		f.cursor = ""
		return f.begin()
	}
	if f.read == len(f.parts[0].notes) {
		if err := f.produce(); err != nil {
			return err
		}
	}
	if f.oneIn(3) && f.fed < len(f.parts[0].notes) {
		return f.feed()
	}
	q := get("/broker/consume/%s/f/0?encoding=b64", f.topic)
	switch {
	case f.resume != "" && f.oneIn(2):
		q.header = "Last-Event-ID: " + f.resume + "\r\n"
	case f.read == 0 || f.oneIn(2):
		q.target += fmt.Sprintf("&offset=%d", f.read)
	default:
		q.header = fmt.Sprintf("Last-Event-ID: %d\r\n", f.read-1)
	}
	accept := "text/event-stream"
	if f.oneIn(2) {
		accept = "application/x-ndjson"
	}
	q.header += "Accept: " + accept + "\r\n"
	return f.stream(q, func(line string) (bool, error) {
		if id, ok := strings.CutPrefix(line, "id:"); ok && strings.Contains(id, "-") {
			f.resume = id
			return f.oneIn(10), nil
		}
		line = strings.TrimSpace(strings.TrimPrefix(line, "data:"))
		if !strings.HasPrefix(line, "{") {
			return false, nil
		}
		var m testkit.Message
		if err := json.Unmarshal([]byte(line), &m); err != nil {
			return false, err
		}
		return f.receive(m)
	})
}

func (f *follower) begin() error {
	if _, err := f.do(post("/broker/topics", `{"name":%q,"partitions":1}`, f.topic), 201); err != nil {
		return err
	}
	var found struct{ Token string }
	err := f.json(get("/feed/%s", f.topic), &found)
	f.token = found.Token
	return err
}

func (f *follower) produce() error {
	n := note{Topic: f.topic, Writer: f.name, N: len(f.parts[0].notes) + 1, Pad: f.random.IntN(padMax)}
	var a testkit.Append
	err := f.json(request{method: "POST", target: "/broker/topics/" + f.topic + "/produce", body: n.value()}, &a)
	if err != nil {
		return err
	}
	return f.stored([]note{n}, a.Partition, a.Offset, a.Durable)
}

// receive takes the next message, and reports whether the stream has done enough.
func (f *follower) receive(m testkit.Message) (done bool, err error) {
	if err := f.compare(0, f.read, []testkit.Message{m}); err != nil {
		return false, err
	}
	f.resume = ""
	f.read++
	if f.oneIn(20) {
		return true, nil
	}
	if f.read < len(f.parts[0].notes) {
		return false, nil
	}
	return false, f.produce()
}

// feed reads the same messages as a feed, on from the cursor that the last one ended with.
func (f *follower) feed() error {
	if f.cursor == "" {
		f.cursor = "_first"
	}
	q := get("/feed/%s?token=%s&partition=0&cursor=%s&stream=y", f.topic, f.token, f.cursor)
	return f.stream(q, func(line string) (bool, error) {
		var got struct {
			Data   json.RawMessage
			Cursor string
		}
		if err := json.Unmarshal([]byte(line), &got); err != nil {
			return false, err
		}
		if got.Cursor != "" {
			f.cursor = got.Cursor
			return f.fed == len(f.parts[0].notes) || f.oneIn(4), nil
		}
		f.fed++
		return false, f.compare(0, f.fed-1, []testkit.Message{{Offset: uint64(f.fed - 1), ValueB64: got.Data}})
	})
}
