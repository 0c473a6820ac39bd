package cli

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"

	"github.com/spf13/pflag"

	ayder "ayder/client"
)

// checkJoin refuses the flags that choose what to read, because for a member the group decides that.
func checkJoin(f *pflag.FlagSet, group string) error {
	if group == "" {
		return usagef("--join needs --group")
	}
	for _, name := range []string{
		"partition", "offset", "since", "key", "any-key", "key-prefix", "header", "json-answer",
	} {
		if f.Changed(name) {
			return usagef("--join and --%s are mutually exclusive", name)
		}
	}
	return nil
}

// asMember prints this process's share of the topic, and commits what it has printed.
//
// A closed pipe ends the process at once, because the end of the loop would commit lines that a program like head has
// not used. Such a run may be over before any background commit, so it also commits after every pageMessages lines.
func (c *consumer) asMember(isPattern bool) error {
	api, err := c.s.client.library()
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(c.s.ctx)
	defer stop()
	group := ayder.Group{Name: c.reader.Group, Topics: []string{c.reader.Topic}}
	if isPattern {
		group.Topics, group.Pattern = nil, c.reader.Topic
	}
	group.CommitEachPage = c.reader.CommitEachPage
	if c.s.quiet { // which hides the library's own warnings
		group.OnReset = c.warnOf
	}
	member := api.NewConsumer(group)
	one, printed := make([]message, 1), 0
	for r, err := range member.Records(ctx) {
		if err == nil { // The library counts it as handled next, so it cannot stay in a buffer.
			one[0] = messageOf(&r)
			_, err = c.writeSome(context.Background(), one)
		}
		if err != nil {
			return withHint(err)
		}
		printed++
		if printed%pageMessages == 0 && !group.CommitEachPage {
			if err := member.Commit(ctx); err != nil { // The loop goes on, and commits or prints these lines again.
				c.s.warn("commit: %v", err)
			}
		}
		if c.left.Add(-1) <= 0 {
			stop() // A break would leave this message uncommitted.
		}
	}
	return c.s.ctx.Err()
}

// messageOf is a record as a page has it.
func messageOf(r *ayder.Record) message {
	m := message{
		Offset: r.Offset, Partition: uint32(r.Partition), Key: r.Key, Value: r.Value,
		TimeMs: uint64(r.Time.UnixMilli()), Topic: r.Topic,
	}
	if len(r.Headers) == 0 {
		return m
	}
	headers := map[string]string{}
	for name, value := range r.Headers {
		if !utf8.ValidString(value) {
			name, value = name+"_b64", base64.StdEncoding.EncodeToString([]byte(value))
		}
		headers[name] = value
	}
	m.Headers, _ = json.Marshal(headers) // This type cannot fail.
	return m
}
