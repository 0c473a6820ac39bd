package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/spf13/pflag"

	ayder "ayder/client"
	"ayder/internal/backoff"
	"ayder/internal/units"
)

var consumeCommands = []command{
	{
		name: "consume", args: "TOPIC", count: [2]int{1, 1}, build: consume, notes: consumeNotes,
		help: "Print the messages of a topic or of one partition",
	},
}

// consumer is one run of consume.
//
// Each partition has a reader that requests page after page, and switches to long polls at the end if the user wants
// more. One printer writes their messages, and a group's offset is committed after printing, in the background. It uses
// pages rather than a stream because a failed page can simply be requested again, from any node. However the run ends,
// every reader first commits what it has printed.
type consumer struct {
	s        *session
	progress *progress
	topic    string
	group    string
	query    url.Values
	follow   bool
	commit   bool
	format   printer      // nil: whole pages are printed, for --json-answer
	only     *uint32      // the partition to read; nil: all
	tail     uint64       // begin so many messages before the end of each partition
	left     atomic.Int64 // messages that may still be printed
	print    sync.Mutex
	out      bytes.Buffer // what format has made, until it is written; under print
	closed   atomic.Bool  // the output is a pipe that nobody reads any more

	commitEachPage bool
	lingerRefused  atomic.Bool // by an older server; any reader may find out
	commitIsNext   atomic.Bool // the server is known to want the next offset to read; any reader may find out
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
	format := formatFlag(f)
	filter := filterFlags(f)
	return func(s *session, args []string) error {
		s.warnOfFormats(f, *format)
		if *format == "" && s.tables && !s.OutTerminal { // scripts for 0.2.0 get the values despite -o table
			*format = "value"
			s.notice("printing values; a pipe or file gets a table only with --format table")
		}
		c := consumer{
			s: s, progress: s.progress("read", false), topic: args[0], group: *group, query: url.Values{},
			follow: *follow, commit: *commit, commitEachPage: *eachPage,
		}
		var err error
		c.format, err = s.printer(&c.out, *format, args[0])
		if *join {
			err = cmp.Or(err, checkJoin(f, *group))
		} else if *eachPage && !*commit {
			err = cmp.Or(err, usagef("--commit-each-page needs --commit or --join"))
		}
		c.left.Store(*limit)
		if *limit == 0 {
			c.left.Store(1<<63 - 1)
		}
		if err := cmp.Or(err, c.prepare(*from, *since), c.setHistory(*history, f), filter(c.query)); err != nil {
			return err
		}
		if s.json && *format == "" && s.output != "json" {
			c.format = nil
			c.query.Del("encoding")
		}
		if f.Changed("partition") {
			c.only = partition
		}
		c.progress.hidden = s.OutTerminal
		defer c.progress.end()
		if *join {
			return c.asMember()
		}
		s.client.budget = new(ayder.Budget) // or under a rate limit, the readers would starve one of them to its end
		if c.commit {
			return c.delaySIGPIPE(c.all)
		}
		return c.all()
	}
}

// filterFlags declares the filters, and returns a function that puts them into a query.
func filterFlags(f *pflag.FlagSet) func(url.Values) error {
	key := f.String("key", "", "only messages with this key")
	prefix := f.String("key-prefix", "", "only messages whose key begins with this")
	headers := f.StringArray("header", nil, "only messages with the header `NAME=VALUE`")
	return func(query url.Values) error {
		if f.Changed("key") {
			query.Set("key", *key)
		}
		if f.Changed("key-prefix") {
			query.Set("key_prefix", *prefix)
		}
		for i, header := range *headers {
			name, value, ok := strings.Cut(header, "=")
			if !ok || name == "" || i > 0 {
				return usagef("--header takes NAME=VALUE, and can be given once")
			}
			query.Set("header", name+":"+value)
		}
		return nil
	}
}

// prepare checks and completes the settings.
func (c *consumer) prepare(from, since string) error {
	switch {
	case c.left.Load() < 0:
		return usagef("--limit cannot be negative: 0 is no limit, and --offset -N begins with the last N")
	case c.commit && c.group == "":
		return usagef("--commit needs --group")
	case from != "" && since != "":
		return usagef("--offset and --since are mutually exclusive")
	case since != "":
		ms, ok := c.s.parseTime(since)
		if !ok {
			return usagef("--since %q is not %s", since, units.TimeForms)
		}
		c.query.Set("from_ts_ms", strconv.FormatInt(ms, 10))
	case from != "":
		n, err := strconv.ParseInt(from, 10, 64)
		if err != nil && from != "earliest" && from != "latest" {
			return usagef("--offset %q is not earliest, latest, an offset, or -N for the last N", from)
		}
		if n < 0 {
			c.tail, from = uint64(-n), "earliest"
		}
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
	c.query.Set("max_bytes", strconv.Itoa(pageBytes))
	return nil
}

func (c *consumer) setHistory(history string, f *pflag.FlagSet) error {
	if history == "" {
		return nil
	}
	if _, err := strconv.ParseUint(c.query.Get("offset"), 10, 64); err != nil || !f.Changed("partition") {
		return usagef("--history needs --partition, and an offset in --offset")
	}
	c.query.Set("history", history)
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
		if ignoreLimit(err) != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, errOutputClosed) {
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
	if failure == nil && c.closed.Load() {
		return errOutputClosed
	}
	return cmp.Or(failure, c.s.ctx.Err())
}

// eachPartition calls start for the partitions to read, and with --follow for those that the topic gets later.
func (c *consumer) eachPartition(ctx context.Context, start func(partition uint32, query url.Values)) (err error) {
	var t topic
	if c.only == nil || c.follow || c.tail > 0 {
		if t, err = c.awaitTopic(ctx); err != nil {
			return err
		}
	}
	if c.only != nil {
		start(*c.only, c.firstQuery(&t, *c.only))
		return nil
	}
	for known := uint32(0); err == nil; t, err = c.describe(ctx) {
		for ; known < t.Partitions; known++ {
			start(known, c.firstQuery(&t, known))
		}
		if !c.follow || !backoff.Sleep(ctx, growthEvery) {
			return nil
		}
		c.beginAtEarliest()
	}
	return err
}

func (c *consumer) describe(ctx context.Context) (t topic, err error) {
	q := getCall("/broker/topics/"+segment(c.topic), nil)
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
			c.s.notice("waiting for topic %q to be created", c.topic)
			c.beginAtEarliest()
		}
		if !backoff.Sleep(ctx, topicEvery) {
			return t, ctx.Err()
		}
	}
}

// beginAtEarliest ignores --offset for partitions that are created later, since all their messages are new.
func (c *consumer) beginAtEarliest() {
	c.tail = 0
	c.query.Del("history")
	if c.query.Has("offset") {
		c.query.Set("offset", "earliest")
	}
}

// firstQuery asks for a partition's first page.
func (c *consumer) firstQuery(t *topic, partition uint32) url.Values {
	query := maps.Clone(c.query)
	for _, p := range t.List {
		if c.tail > 0 && p.Partition == partition && p.Next-p.Earliest > c.tail {
			query.Set("offset", strconv.FormatUint(p.Next-c.tail, 10))
		}
	}
	return query
}

func ignoreLimit(err error) error {
	if errors.Is(err, errLimitReached) {
		return nil
	}
	return err
}

// read prints a partition's messages until its end or the limit, or indefinitely. It owns query.
func (c *consumer) read(ctx context.Context, partition uint32, query url.Values) (err error) {
	var told uint64 // losses up to this offset are reported
	commits := c.newCommitter(ctx)
	defer func() {
		if failure := commits.finish(); isDiverged(failure) {
			c.warnOf(refusal(failure).Resets[0])
		} else if failure != nil {
			err = fmt.Errorf("partition %d: %w", partition, failure)
		}
	}()
	for q := c.pageCall(partition, query); ; {
		query.Set("limit", strconv.FormatInt(max(1, min(c.left.Load(), pageMessages)), 10))
		pg, err := c.fetchPage(commits.ctx, q, partition)
		if refusal(err).Status == http.StatusRequestedRangeNotSatisfiable && !query.Has("consistency") {
			query.Set("consistency", "leader") // this node may be behind the one that gave the last page
			continue
		}
		if refusal(err).Code == "unknown_parameter" && query.Has("history") { // the server was downgraded
			query.Del("history")
			continue
		}
		if err == nil {
			told = c.warnOfLosses(pg.Resets, told)
			err = c.show(&pg, commits)
		}
		if errors.Is(err, errLongPage) {
			pg.Next, err = pg.Messages[0].Offset, nil
		}
		if isDiverged(err) || commits.ctx.Err() != nil { // No commit may be under way when it goes back.
			if failure := commits.finish(); failure != nil && (!isDiverged(failure) || !isDiverged(err)) {
				err = failure
			}
			commits = c.newCommitter(ctx)
		}
		if isDiverged(err) { // the read, or a commit
			reset := refusal(err).Resets[0]
			c.warnOf(reset)
			pg, told = page{Next: reset.To, Truncated: true}, 0
			err = c.checkLimit()
			query.Del("wait_ms") // until a page has brought a history, which shows another restore
		}
		if err != nil {
			return fmt.Errorf("partition %d: %w", partition, err)
		}
		query.Del("from_ts_ms")
		query.Set("offset", strconv.FormatUint(pg.Next, 10))
		query.Del("history")
		if pg.History != "" {
			query.Set("history", pg.History)
		}
		if len(pg.Messages) == 0 && !pg.Truncated {
			if !c.follow {
				return nil
			}
			q.wait = followWait
			query.Set("wait_ms", strconv.FormatInt(followWait.Milliseconds(), 10))
		}
	}
}

func isDiverged(err error) bool {
	e := refusal(err)
	return e.Code == "diverged" && len(e.Resets) > 0
}

// warnOfLosses reports those that end after told, and returns where the last one ends.
func (c *consumer) warnOfLosses(resets []ayder.OffsetReset, told uint64) uint64 {
	for _, r := range resets {
		if r.To > told {
			c.warnOf(r)
			told = r.To
		}
	}
	return told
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

func (c *consumer) pageCall(partition uint32, query url.Values) call {
	return getCall(fmt.Sprintf("/broker/consume/%s/%s/%d", segment(c.topic), segment(c.group), partition), query)
}

// show prints messages, and has the group's offset committed past the last one.
func (c *consumer) show(pg *page, commits *committer) error {
	if len(pg.Messages) == 0 {
		return nil
	}
	if c.commitEachPage {
		defer commits.commitDue(false) // The reader learns of a failure from the committer's context.
	}
	commits.beginPage()
	err := c.write(commits.ctx, pg, func(printed []message) {
		c.left.Add(-int64(len(printed)))
		if c.commit {
			last := &printed[len(printed)-1]
			commits.add(printedRange{last.Partition, printed[0].Offset, last.Offset, pg.History})
		}
	})
	if errors.Is(err, syscall.EPIPE) { // A program like head has not used all that the pipe has taken.
		commits.dropPage()
		c.closed.Store(true)
		return errOutputClosed
	}
	return err
}

// write prints as many messages as the limit allows. It reports each part as soon as that is written, because the next
// may have to wait for a slow reader of the output.
func (c *consumer) write(ctx context.Context, pg *page, written func([]message)) (err error) {
	c.print.Lock()
	defer c.print.Unlock()
	n := int(max(0, min(c.left.Load(), int64(len(pg.Messages)))))
	switch {
	case n == 0:
	case c.format != nil:
		for rest := pg.Messages[:n]; len(rest) > 0 && err == nil; rest = rest[n:] {
			n, err = c.writeSome(ctx, rest)
			if n > 0 {
				written(rest[:n])
			}
		}
	case n < len(pg.Messages):
		err = errLongPage
	default:
		if err = c.s.printJSON(pg.body); err == nil {
			written(pg.Messages)
			c.progress.add(n, len(pg.body))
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
