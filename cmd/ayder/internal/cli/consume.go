package cli

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/spf13/pflag"
)

var consumeCommands = []command{
	{
		name: "consume", args: "TOPIC", count: [2]int{1, 1}, build: consume,
		help: "Print messages, of one partition or of all",
	},
}

// message is one as the server gives it with encoding=b64.
type message struct {
	Offset    uint64            `json:"offset"`
	Partition uint32            `json:"partition"`
	Value     string            `json:"value_b64"`
	Key       *string           `json:"key_b64"`
	TimeMs    uint64            `json:"ts_ms"`
	Headers   map[string]string `json:"headers,omitempty"`
}

// consumer is one run of consume.
//
// Every partition has a reader that asks for page after page, a long poll each once it is at the end and the user wants
// more; one printer writes what they bring. A group's offset is moved on when messages were printed. Pages instead of a
// stream: a page that failed is asked for again, at any node, and nothing has to be resumed. However the run ends,
// every reader first commits what it has printed.
type consumer struct {
	s      *session
	p      *progress
	topic  string
	group  string
	query  url.Values
	follow bool
	commit bool
	format string
	left   atomic.Int64 // messages that may still be printed
	print  sync.Mutex

	commitIsNext atomic.Bool // the server is known to want the next offset to read; any reader may find out
}

// errEnough ends a reader because the limit is reached.
var errEnough = errors.New("limit reached")

func consume(f *pflag.FlagSet) func(*session, []string) error {
	partition := f.Uint32("partition", 0, "of this partition only")
	group := f.String("group", "", "begin at this group's committed offsets")
	from := f.String("offset", "", "earliest, latest or an offset (default earliest, with --group where the group is)")
	since := f.String("since", "", "begin at the first message not older than a time like 2026-01-31T12:00:00Z")
	limit := f.Int64("limit", 0, "print so many messages at most")
	follow := f.BoolP("follow", "f", false, "wait for more at the end")
	commit := f.Bool("commit", false, "move the group's offsets on behind what was printed")
	format := f.String("format", "value", "value: a line each; raw: nothing between them; json: an object a line")
	return func(s *session, args []string) error {
		c := consumer{
			s: s, p: s.progress("read", false), topic: args[0], group: *group, query: url.Values{}, follow: *follow,
			commit: *commit, format: *format,
		}
		c.left.Store(*limit)
		if *limit == 0 {
			c.left.Store(1<<63 - 1)
		}
		if err := c.prepare(*from, *since); err != nil {
			return err
		}
		defer c.p.end()
		if f.Changed("partition") {
			return enough(c.read(s.ctx, *partition, maps.Clone(c.query)))
		}
		return c.all()
	}
}

// prepare checks and completes the settings.
func (c *consumer) prepare(from, since string) error {
	switch {
	case c.format != "value" && c.format != "raw" && c.format != "json":
		return usagef("--format is value, raw or json")
	case c.commit && c.group == "":
		return usagef("--commit needs --group")
	case from != "" && since != "":
		return usagef("--offset and --since exclude each other")
	case since != "":
		ms, err := milliseconds(since)
		if err != nil {
			return err
		}
		c.query.Set("from_ts_ms", strconv.FormatInt(ms, 10))
	case from != "":
		c.query.Set("offset", from)
	case c.group == "":
		c.query.Set("offset", "earliest")
	}
	if c.group == "" {
		c.group = consumeGroup
	}
	if c.commit { // a follower may not have the last run's commit yet
		c.query.Set("consistency", "leader")
	}
	c.query.Set("encoding", "b64")
	c.query.Set("limit", strconv.Itoa(pageMessages))
	c.query.Set("max_bytes", strconv.Itoa(pageBytes))
	return nil
}

// all reads every partition at once. The first reader that fails, or reaches the limit, stops the others.
func (c *consumer) all() error {
	ctx, stop := context.WithCancel(c.s.ctx)
	defer stop()
	var readers sync.WaitGroup
	var first sync.Once
	var failure error
	ended := func(err error) {
		if enough(err) != nil && !errors.Is(err, context.Canceled) {
			first.Do(func() { failure = err })
		}
		if err != nil {
			stop()
		}
	}
	ended(c.eachPartition(ctx, func(partition uint32, query url.Values) {
		readers.Go(func() { ended(c.read(ctx, partition, query)) })
	}))
	readers.Wait()
	return cmp.Or(failure, c.s.ctx.Err())
}

// eachPartition calls start for the topic's partitions, and with --follow for those that it gets later.
func (c *consumer) eachPartition(ctx context.Context, start func(partition uint32, query url.Values)) error {
	describe := getCall("/broker/topics/"+segment(c.topic), nil)
	if c.commit {
		describe.query = url.Values{"consistency": {"leader"}}
	}
	for known := uint32(0); ; {
		var t topic
		if err := c.s.client.fetch(ctx, describe, &t); err != nil {
			return err
		}
		for ; known < t.Partitions; known++ {
			start(known, maps.Clone(c.query))
		}
		if !c.follow || !sleep(ctx, growthEvery) {
			return nil
		}
		if c.query.Has("offset") { // all messages of a new partition are new
			c.query.Set("offset", "earliest")
		}
	}
}

func enough(err error) error {
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// page is one answer.
type page struct {
	Messages []message `json:"messages"`
	Next     uint64    `json:"next_offset"`
}

// read prints a partition's messages until its end, the limit, or for ever. query is its own.
func (c *consumer) read(ctx context.Context, partition uint32, query url.Values) error {
	for q := c.pageCall(partition, query); ; {
		var pg page
		err := c.s.client.fetch(ctx, q, &pg)
		if refusal(err).Status == http.StatusRequestedRangeNotSatisfiable && !query.Has("consistency") {
			query.Set("consistency", "leader") // this node may be behind the one that gave the last page
			continue
		}
		if err == nil {
			err = c.show(ctx, pg.Messages)
		}
		if err != nil {
			return fmt.Errorf("partition %d: %w", partition, err)
		}
		query.Del("from_ts_ms")
		query.Set("offset", strconv.FormatUint(pg.Next, 10))
		if len(pg.Messages) == 0 {
			if !c.follow {
				return nil
			}
			q.wait = followWait
			query.Set("wait_ms", strconv.FormatInt(followWait.Milliseconds(), 10))
		}
	}
}

func (c *consumer) pageCall(partition uint32, query url.Values) call {
	return getCall(fmt.Sprintf("/broker/consume/%s/%s/%d", segment(c.topic), segment(c.group), partition), query)
}

// show prints messages and moves the group on behind the last one printed.
func (c *consumer) show(ctx context.Context, messages []message) error {
	if len(messages) == 0 {
		return nil
	}
	printed, err := c.write(ctx, messages)
	if n := len(printed); n > 0 && c.commit {
		if err := c.commitBehind(&printed[n-1]); err != nil {
			return fmt.Errorf("offsets %d to %d were printed; commit: %w", printed[0].Offset, printed[n-1].Offset, err)
		}
	}
	return err
}

// commitBehind moves the group behind m. A server wants the next offset or, with RF_COMMIT_IS=last, that of m, and
// does not say which. The lower one skips nothing either way; where the group then stands shows if it was enough.
func (c *consumer) commitBehind(m *message) error {
	if !c.commitIsNext.Load() {
		if err := c.commitOffset(m.Partition, m.Offset); err != nil {
			return err
		}
		var pg page
		body, err := c.s.finish(c.pageCall(m.Partition, url.Values{"limit": {"1"}, "consistency": {"leader"}}))
		if err == nil {
			err = decode(body, &pg)
		}
		if err != nil || len(pg.Messages) == 0 || pg.Messages[0].Offset != m.Offset {
			return err
		}
		c.commitIsNext.Store(true)
	}
	return c.commitOffset(m.Partition, m.Offset+1)
}

func (c *consumer) commitOffset(partition uint32, offset uint64) error {
	q, err := commitCall(c.group, c.topic, partition, offset)
	if err == nil {
		_, err = c.s.finish(q)
	}
	return err
}

// write prints as many messages as the limit allows.
func (c *consumer) write(ctx context.Context, messages []message) (printed []message, err error) {
	c.print.Lock()
	defer c.print.Unlock()
	for i := range messages {
		if err := ctx.Err(); err != nil {
			return messages[:i], err
		}
		if c.left.Add(-1) < 0 {
			return messages[:i], errEnough
		}
		size, err := c.writeOne(&messages[i])
		if err != nil {
			return messages[:i], err
		}
		c.p.add(1, size)
	}
	if c.left.Load() == 0 {
		return messages, errEnough
	}
	return messages, nil
}

func (c *consumer) writeOne(m *message) (size int, err error) {
	value, err := base64.StdEncoding.DecodeString(m.Value)
	if err != nil {
		return 0, fmt.Errorf("the value at offset %d does not decode: %w", m.Offset, err)
	}
	switch c.format {
	case "json":
		line, err := json.Marshal(m)
		if err != nil {
			return 0, err
		}
		_, err = fmt.Fprintf(c.s.Out, "%s\n", line)
		return len(value), err
	case "value":
		value = append(value, '\n')
		_, err = c.s.Out.Write(value)
		return len(value) - 1, err
	}
	_, err = c.s.Out.Write(value)
	return len(value), err
}
