package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	ayder "ayder/client"
	"ayder/internal/backoff"
	"ayder/internal/units"
)

var consumeCommands = []command{
	{
		name: "consume", args: "TOPIC", count: [2]int{1, 1}, build: consume, notes: consumeNotes,
		help: "Print the messages of a topic, of one partition, or of all topics that match a pattern",
	},
}

// consumer is one run of consume.
//
// Each partition has a reader of the library, which also commits what is printed. One printer writes their messages.
type consumer struct {
	s        *session
	progress *progress
	reader   ayder.PageReader // for each partition
	follow   bool
	commit   bool
	format   printer      // nil: whole pages are printed, for --json-answer
	only     *uint32      // the partition to read; nil: all
	tail     uint64       // begin so many messages before the end of each partition
	since    bool         // the reader's Start is a time
	left     atomic.Int64 // messages that may still be printed
	print    sync.Mutex
	out      bytes.Buffer // what format has made, until it is written; under print
	closed   atomic.Bool  // the output is a pipe that nobody reads any more
}

// errLongPage is why a page cannot be printed whole: other partitions have used up some of the limit meanwhile.
var errLongPage = errors.New("the page exceeds the limit")

// errLimitReached ends a reader because the limit is reached.
var errLimitReached = errors.New("limit reached")

func consume(f *pflag.FlagSet) func(*session, []string) error {
	partition := f.Uint32("partition", 0, "only this partition")
	group := f.String("group", "", "start at the committed offsets of the group with this `name`")
	from := f.String("offset", "", "earliest, latest, an offset, "+
		"or -N for the last N of each partition (default earliest, or the committed offsets with --group)")
	history := f.String("history", "", "the history that was stored with --offset, so that a restore since is noticed")
	since := f.String("since", "", "begin at "+units.TimeForms)
	limit := f.Int64("limit", 0, "print at most this many messages")
	follow := f.BoolP("follow", "f", false, "keep waiting for new messages, and for the topic if it does not exist yet")
	commit := f.Bool("commit", false,
		"commit the group's offsets after printing; a pipe can still lose messages, so copy topics with 'ayder link'")
	eachPage := f.Bool("commit-each-page", false,
		"with --commit or --join, wait for a commit after each page instead of committing in the background")
	join := f.Bool("join", false, "share the partitions with the group's other members; implies --follow and --commit")
	pattern := f.Bool("pattern", false, "TOPIC is a pattern like 'orders.*', in which * stands for any characters")
	format := formatFlag(f)
	filter := filterFlags(f)
	return func(s *session, args []string) error {
		s.warnOfFormats(f, *format)
		c := consumer{s: s, progress: s.progress("read", false), follow: *follow, commit: *commit}
		c.reader.Topic, c.reader.Group = args[0], *group
		c.reader.CommitEachPage = *eachPage
		var err error
		topic := args[0]
		if *pattern {
			topic = ""
		}
		c.format, err = s.printer(&c.out, *format, topic)
		if *pattern && !*join {
			err = cmp.Or(err, checkPattern(f, *from))
		}
		if *join {
			err = cmp.Or(err, checkJoin(f, *group))
		} else if *eachPage && !*commit {
			err = cmp.Or(err, usagef("--commit-each-page needs --commit or --join"))
		}
		c.left.Store(*limit)
		if *limit == 0 {
			c.left.Store(1<<63 - 1)
		}
		err = cmp.Or(err, c.prepare(*from, *since), c.setHistory(*history, f), filter(&c.reader.Filter))
		if err != nil {
			return err
		}
		if s.json && *format == "" && s.output != "json" && !*pattern {
			c.format = nil
		}
		if f.Changed("partition") {
			c.only = partition
		}
		c.progress.hidden = s.OutTerminal
		defer c.progress.end()
		if *join {
			return c.asMember(*pattern)
		}
		if *pattern {
			return c.readPattern(*from)
		}
		s.client.budget = new(ayder.Budget) // or under a rate limit, the readers would starve one of them to its end
		c.prepareRequests()
		if c.commit {
			return c.delaySIGPIPE(c.all)
		}
		return c.all()
	}
}

// filterFlags declares the filters, and returns a function that reads them.
func filterFlags(f *pflag.FlagSet) func(*ayder.Filter) error {
	key := f.String("key", "", "only messages with this key")
	anyKey := f.StringArray("any-key", nil, "only messages with this `KEY`, or that of another --any-key")
	prefix := f.String("key-prefix", "", "only messages whose key begins with this")
	headers := f.StringArray("header", nil, "only messages with the header `NAME=VALUE`")
	return func(filter *ayder.Filter) error {
		if f.Changed("key") {
			filter.Key = []byte(*key)
		}
		for _, key := range *anyKey {
			filter.AnyKey = append(filter.AnyKey, []byte(key))
		}
		if f.Changed("key-prefix") {
			filter.KeyPrefix = []byte(*prefix)
		}
		for i, header := range *headers {
			name, value, ok := strings.Cut(header, "=")
			if !ok || name == "" || i > 0 {
				return usagef("--header takes NAME=VALUE, and can be given once")
			}
			filter.Header, filter.HeaderValue = name, value
		}
		return nil
	}
}

// prepare checks and completes the settings.
func (c *consumer) prepare(from, since string) error {
	switch {
	case c.left.Load() < 0:
		return usagef("--limit cannot be negative: 0 is no limit, and --offset -N begins with the last N")
	case c.commit && c.reader.Group == "":
		return usagef("--commit needs --group")
	case from != "" && since != "":
		return usagef("--offset and --since are mutually exclusive")
	case since != "":
		ms, ok := c.s.parseTime(since)
		if !ok {
			return usagef("--since %q is not %s", since, units.TimeForms)
		}
		c.reader.Start, c.since = ayder.AtTime(time.UnixMilli(ms)), true
	case from == "":
		c.reader.FromGroup = c.reader.Group != ""
	case from == "latest":
		c.reader.Start = ayder.AtEnd()
	case from != "earliest":
		n, err := strconv.ParseInt(from, 10, 64)
		if err != nil {
			return usagef("--offset %q is not earliest, latest, an offset, or -N for the last N", from)
		}
		if n < 0 {
			c.tail = uint64(-n)
		} else {
			c.reader.From.Offset, c.reader.Exact = uint64(n), true
		}
	}
	return nil
}

func (c *consumer) setHistory(history string, f *pflag.FlagSet) error {
	if history != "" && (!c.reader.Exact || !f.Changed("partition")) {
		return usagef("--history needs --partition, and an offset in --offset")
	}
	c.reader.History = history
	return nil
}

// prepareRequests gives pages a fixed size, because scripts may count on that.
func (c *consumer) prepareRequests() {
	r := &c.reader
	r.Group, r.OnReset = cmp.Or(r.Group, consumeGroup), c.warnOf
	r.UntilEnd = !c.follow
	r.AnyNode = !c.commit // A follower may not have the last run's commit yet.
	r.Header, r.Budget = c.s.client.header(), c.s.client.budget
	if c.format == nil {
		r.Header.Set("Accept", "application/json")
	}
	r.Query = func(query url.Values) {
		query.Set("limit", strconv.FormatInt(max(1, min(c.left.Load(), pageMessages)), 10))
		query.Set("max_bytes", strconv.Itoa(pageBytes))
		if c.format == nil {
			query.Del("encoding")
		}
	}
}

// all reads every partition at once. The first reader that fails, or reaches the limit, stops the others.
func (c *consumer) all() error {
	ctx, stop := context.WithCancel(c.s.ctx)
	defer stop()
	var readers sync.WaitGroup
	var first sync.Once
	var failure error
	ended := func(err error) {
		if ignoreLimit(err) != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, errOutputClosed) {
			first.Do(func() { failure = err })
		}
		if err != nil {
			stop()
		}
	}
	ended(c.eachPartition(ctx, func(r ayder.PageReader) {
		readers.Go(func() { ended(c.read(ctx, r)) })
	}))
	readers.Wait()
	if failure == nil && c.closed.Load() {
		return errOutputClosed
	}
	return cmp.Or(failure, c.s.ctx.Err())
}

// eachPartition calls start for the partitions to read, and with --follow for those that the topic gets later.
func (c *consumer) eachPartition(ctx context.Context, start func(ayder.PageReader)) (err error) {
	var t topic
	if c.only == nil || c.follow || c.tail > 0 {
		if t, err = c.awaitTopic(ctx); err != nil {
			return err
		}
	}
	if c.only != nil {
		start(c.readerOf(&t, *c.only))
		return nil
	}
	for known := uint32(0); err == nil; t, err = c.describe(ctx) {
		for ; known < t.Partitions; known++ {
			start(c.readerOf(&t, known))
		}
		if !c.follow || !backoff.Sleep(ctx, growthEvery) {
			return nil
		}
		c.beginAtEarliest()
	}
	return err
}

func (c *consumer) describe(ctx context.Context) (t topic, err error) {
	q := getCall("/broker/topics/"+segment(c.reader.Topic), nil)
	if !c.commit {
		err = c.s.client.fetch(ctx, q, &t)
	}
	if c.commit || (c.tail > 0 && t.Mode == "rocket") { // only the leader knows where a rocket topic ends
		q.query = url.Values{"consistency": {"leader"}}
		err = c.s.client.fetch(ctx, q, &t)
	}
	return t, err
}

// awaitTopic describes the topic, and with --follow waits until there is one.
func (c *consumer) awaitTopic(ctx context.Context) (topic, error) {
	for first := true; ; first = false {
		t, err := c.describe(ctx)
		if !c.follow || refusal(err).Code != "unknown_topic" {
			return t, err
		}
		if first {
			c.s.notice("waiting for topic %q to be created", c.reader.Topic)
			c.beginAtEarliest()
		}
		if !backoff.Sleep(ctx, topicEvery) {
			return t, ctx.Err()
		}
	}
}

// beginAtEarliest ignores --offset for partitions that are created later, since all their messages are new.
func (c *consumer) beginAtEarliest() {
	r := &c.reader
	c.tail, r.From.Offset = 0, 0
	r.Exact, r.History = false, ""
	if !c.since {
		r.Start = ayder.Start{}
	}
}

func (c *consumer) readerOf(t *topic, partition uint32) ayder.PageReader {
	r := c.reader
	r.From.Partition = int(partition)
	for _, p := range t.List {
		if c.tail > 0 && p.Partition == partition && p.Next-p.Earliest > c.tail {
			r.From.Offset = p.Next - c.tail
		}
	}
	return r
}

func ignoreLimit(err error) error {
	if errors.Is(err, errLimitReached) {
		return nil
	}
	return err
}

// read prints a partition's messages until its end or the limit, or indefinitely.
func (c *consumer) read(ctx context.Context, r ayder.PageReader) error {
	err := c.printPages(ctx, &r)
	for errors.Is(err, errLongPage) {
		err = c.printPages(ctx, &r)
	}
	if err != nil {
		return fmt.Errorf("partition %d: %w", r.From.Partition, withHint(err))
	}
	return nil
}

// printPages is one loop of the library. After errLongPage, r begins with that page.
func (c *consumer) printPages(ctx context.Context, r *ayder.PageReader) (failure error) {
	api, err := c.s.client.library()
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	for pg, err := range api.ReadPages(ctx, *r) {
		if err != nil {
			return err
		}
		if failure = c.show(ctx, pg, r); failure != nil {
			stop() // After a break it would not learn that the last commit has failed.
		}
	}
	return failure
}

func (c *consumer) warnOf(r ayder.OffsetReset) {
	c.print.Lock()
	defer c.print.Unlock()
	c.s.warn("%v", r)
}

func (c *consumer) checkLimit() error {
	if c.left.Load() <= 0 {
		return errLimitReached
	}
	return nil
}

// show prints a page, and has the group's offset committed past what is written.
func (c *consumer) show(ctx context.Context, pg ayder.Page, r *ayder.PageReader) error {
	messages, err := messagesIn(pg, uint32(r.From.Partition))
	if err != nil {
		return err
	}
	done := func(next uint64) {
		if c.commit {
			pg.Done(next)
		}
	}
	err = c.write(ctx, messages, pg.Body, func(printed []message) {
		c.left.Add(-int64(len(printed)))
		done(printed[len(printed)-1].Offset + 1)
	})
	switch {
	case errors.Is(err, errLongPage):
		r.From.Offset, r.History = messages[0].Offset, pg.History
		r.Start, r.Exact = ayder.Start{}, true
	case errors.Is(err, syscall.EPIPE): // A program like head has not used all that the pipe has taken.
		done(messages[0].Offset)
		c.closed.Store(true)
		return errOutputClosed
	}
	return err
}

// write prints as many messages as the limit allows. It reports each part as soon as that is written, because the next
// may have to wait for a slow reader of the output.
func (c *consumer) write(ctx context.Context, messages []message, body []byte, written func([]message)) (err error) {
	c.print.Lock()
	defer c.print.Unlock()
	n := int(max(0, min(c.left.Load(), int64(len(messages)))))
	switch {
	case n == 0:
	case c.format != nil:
		for rest := messages[:n]; len(rest) > 0 && err == nil; rest = rest[n:] {
			n, err = c.writeSome(ctx, rest)
			if n > 0 {
				written(rest[:n])
			}
		}
	case n < len(messages):
		err = errLongPage
	default:
		if err = c.s.printJSON(body); err == nil {
			written(messages)
			c.progress.add(n, len(body))
		}
	}
	return cmp.Or(c.checkLimit(), err)
}

// writeSome prints one or more of the messages with one write, and returns how many. If that fails, none counts.
func (c *consumer) writeSome(ctx context.Context, messages []message) (n int, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	c.out.Reset()
	size := 0
	for ; n < len(messages) && c.out.Len() < outputBytes; n++ {
		if err := c.format(&messages[n]); err != nil {
			return 0, err
		}
		size += len(messages[n].Value)
	}
	if _, err := c.s.Out.Write(c.out.Bytes()); err != nil {
		return 0, err
	}
	c.progress.add(n, size)
	return n, nil
}
