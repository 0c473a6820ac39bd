package clients

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"time"

	"ayder/client"
)

// goMemberArg makes the test's binary the member in Go, which needs a process of its own to be killed.
const goMemberArg = "member"

func runGoMember(way, server, topic string) error {
	const session = 5 * time.Minute
	c, err := client.New(server, client.Options{Token: "dev", Timeout: session})
	if err != nil {
		return err
	}
	group := client.Group{
		Name: "of-" + topic, Topics: []string{topic}, Member: "m", Session: session, CommitEachPage: way == inPages,
	}
	if way == inBatches {
		for batch, err := range c.Batches(context.Background(), group, memberBatch, 10*time.Millisecond) {
			if err != nil {
				return err
			}
			handleInGo(way, batch...)
		}
		return nil
	}
	for record, err := range c.Consume(context.Background(), group) {
		if err != nil {
			return err
		}
		handleInGo(way, record)
	}
	return nil
}

func handleInGo(way string, records ...client.Record) {
	var lines string
	for _, r := range records {
		if string(r.Value) == "stuck" {
			fmt.Fprintln(os.Stderr, "stuck")
			_, _ = io.Copy(io.Discard, os.Stdin)
		}
		if way == withFields {
			lines += fmt.Sprintln("got", r.Offset, fieldsOf(r.Message))
		} else {
			lines += fmt.Sprintln(r.Partition, r.Offset)
		}
	}
	fmt.Print(lines)
}

// fieldsOf is "TIME KEY VALUE NAME=HEADER…". Bytes are an x and their hexadecimal digits, or "none".
func fieldsOf(m client.Message) string {
	shown := func(data []byte, absent bool) string {
		if absent {
			return "none"
		}
		return fmt.Sprintf("x%x", data)
	}
	text := fmt.Sprint(m.Time.UnixMilli(), " ", shown(m.Key, m.Key == nil), " ", shown(m.Value, m.Null))
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		text += " " + name + "=" + shown([]byte(m.Headers[name]), false)
	}
	return text
}
