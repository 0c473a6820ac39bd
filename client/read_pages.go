package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"ayder/internal/binarypage"
)

// PageReader describes a read for [Client.ReadPages].
type PageReader struct {
	Reader
	// Exact makes offset 0 an offset like any other, so that it is an error if that has been deleted.
	Exact bool
	// Group is the one whose offset [Page.Done] commits. The read is no member of it.
	Group string
	// FromGroup begins at the offset of Group.
	FromGroup bool
	// CommitEachPage waits for a commit after each page, instead of committing in the background.
	CommitEachPage bool
	// AnyNode lets a follower answer, until one turns out to be behind the read.
	AnyNode bool

	// Header is added to each request. It may replace Accept.
	Header http.Header
	// Query may change the parameters of each read. The library chooses limit and max_bytes unless Query sets them. It
	// is called on another goroutine.
	Query func(url.Values)
	// Budget, if set, is shared with other reads.
	Budget *Budget
}

// Page is one or more messages of a partition, as the server has sent them. The API reference has both forms.
type Page struct {
	Body   []byte
	Binary bool // otherwise it is JSON
	// History is that of its offsets.
	History string

	read *partitionRead
}

// Done has the offset of the next message committed for [PageReader.Group], within about 0.2 seconds or at the end of
// the loop. Until then, another call replaces it. Call it in the loop's body.
func (p Page) Done(next uint64) {
	p.read.progress.skip(p.read.progress.in(p.read.partition), historyOffset{next, p.History})
	p.read.committer.soon()
}

// ReadPages is [Client.ReadFrom] for tools, such as the command line, that need more of a message than a [Record] has.
// If [Reader.OnReset] is set, it is told instead of [Options.OnWarning]. A commit that fails ends the loop, and the
// last one is made even after ctx has ended. If that fails after a break, OnWarning is told.
func (c *Client) ReadPages(ctx context.Context, r PageReader) iter.Seq2[Page, error] {
	if r.OnReset == nil {
		r.OnReset = func(reset OffsetReset) { c.warn("%v", reset) }
	}
	return iterate(ctx, func(yield func(Page) bool) error {
		read, more := newPartitionRead(c, r, r.OnReset), true
		read.accept = binarypage.Accept // The program decodes the pages, and may know only plain rows.
		err := read.run(ctx, func(p *page) error {
			if more = p.left() == 0 || yield(Page{p.body, p.isBinary, p.History, read}); !more {
				return errStopped
			}
			return nil
		})
		if err != nil && !more {
			c.warn("group %s: the last commit has failed, so messages may be repeated: %w", r.Group, err)
		}
		return err
	})
}

// partitionRead is one loop of [Client.ReadFrom] or [Client.ReadPages]. It has some of the parts of a member.
type partitionRead struct {
	PageReader
	client    *Client
	partition topicPartition
	accept    string
	wake      signal
	feed      *feed
	progress  *progress
	committer *committer
	resets    *resets

	next     historyOffset
	begun    bool        // next is the server's, and no longer the program's
	waits    bool        // only behind a page, whose history shows a restore meanwhile
	atLeader atomic.Bool // The feed reads it too.
}

func newPartitionRead(c *Client, o PageReader, tell func(OffsetReset)) *partitionRead {
	r := &partitionRead{
		PageReader: o, client: c, partition: topicPartition{o.Topic, o.From.Partition}, wake: newSignal(),
		progress: newProgress(false), resets: newResets(c, tell), next: historyOffset{o.From.Offset, o.History},
	}
	r.accept = acceptStored
	r.Budget = cmp.Or(o.Budget, new(Budget))
	r.atLeader.Store(!o.AnyNode) // A follower that is cut off would just have no news.
	r.feed = newFeed(c, newPace(sessionDefault, 1, binaryPageMessages), r.wake)
	r.committer = newCommitter(r.progress, r.resets, r.wake)
	r.committer.send = r.sendCommit
	return r
}

func (r *partitionRead) run(ctx context.Context, handle func(*page) error) (err error) {
	defer func() { err = r.finish(ctx, err) }()
	for err == nil {
		if r.Group != "" && !r.CommitEachPage && !r.committer.runs() {
			r.committer.start(ctx)
		}
		if err = r.step(ctx, handle); err != nil && err != errStopped {
			err = r.handleRefusal(ctx, err)
		}
	}
	return err
}

func (r *partitionRead) step(ctx context.Context, handle func(*page) error) error {
	if r.feed.idle() {
		r.feed.begin(ctx, r.firstRequest(), r.following)
	}
	r.wake.await(ctx, time.Time{}, func() bool { return r.feed.ready() || r.committer.failed() != nil })
	if err := cmp.Or(r.committer.failed(), ctx.Err()); err != nil {
		return err
	}
	p, err := r.feed.take()
	if p == nil {
		return err
	}
	r.next = historyOffset{p.Next, p.History}
	r.begun, r.waits = true, !r.UntilEnd
	r.resets.notePage(r.partition, r.next)
	r.resets.report(p.Resets...)
	count := p.left()
	if r.UntilEnd && count == 0 && !p.Truncated { // Under a filter, even an empty page may be truncated.
		return errStopped
	}
	if err := handle(p); err != nil {
		return err
	}
	r.feed.handled(count)
	if r.CommitEachPage || r.committer.failedInOutage() {
		return r.committer.flush(context.WithoutCancel(ctx)) // It may be the last one.
	}
	return nil
}

// handleRefusal returns nil if the read can go on after the refusal of a read or a commit.
func (r *partitionRead) handleRefusal(ctx context.Context, err error) error {
	r.feed.drop()
	refusal, _ := errors.AsType[*Error](err)
	switch {
	case diverged(err):
		if failure := r.lastCommit(ctx, err); failure != nil && !diverged(failure) {
			return failure
		}
		r.resets.reportIn(err, r.progress)
		r.progress.forget(everyPartition)
		r.goOnAt(refusal.Resets[0].To)
	case refusal == nil || r.committer.failed() != nil:
		return err
	case r.next.offset == 0 && !r.Exact && earliestIn(refusal) > 0: // Offset 0 is the oldest message.
		r.resets.report(OffsetReset{r.Topic, r.From.Partition, ResetDeleted, 0, earliestIn(refusal)})
		r.goOnAt(earliestIn(refusal))
	case refusal.Status == http.StatusRequestedRangeNotSatisfiable && !r.atLeader.Swap(true):
	case r.Query != nil && !r.begun: // The program's own parameters may be refused.
		return err
	default:
		return explainOldServer(err)
	}
	return nil
}

func (r *partitionRead) goOnAt(offset uint64) {
	r.next = historyOffset{offset: offset}
	r.begun, r.waits = true, false
}

func diverged(err error) bool { return errors.Is(err, ErrDiverged) && len(resetsOf(err)) > 0 }

// earliestIn returns the earliest offset that an offset_gone names, and otherwise 0.
func earliestIn(e *Error) uint64 {
	var fields struct {
		Earliest uint64 `json:"earliest_offset"`
	}
	if e.Code == "offset_gone" {
		_ = json.Unmarshal(e.Body, &fields) // Its code was read from there.
	}
	return fields.Earliest
}

func (r *partitionRead) finish(ctx context.Context, err error) error {
	r.feed.drop()
	switch failure := r.lastCommit(ctx, err); {
	case diverged(failure):
		r.resets.reportIn(failure, r.progress)
	case failure != nil:
		return failure
	}
	if err == errStopped {
		return nil
	}
	return err
}

// lastCommit commits what is done and stops the committer. It does not repeat a commit that has failed with cause.
func (r *partitionRead) lastCommit(ctx context.Context, cause error) error {
	defer r.committer.stop()
	if failed := r.committer.failed(); failed != nil && errors.Is(cause, failed) {
		return failed
	}
	return r.committer.flush(context.WithoutCancel(ctx))
}

func (r *partitionRead) firstRequest() Request {
	return r.request(r.waits, func(query url.Values) {
		switch {
		case r.begun:
			r.next.setIn(query)
		case r.Start.atEnd:
			query.Set("offset", "latest")
		case !r.Start.time.IsZero():
			query.Set("from_ts_ms", strconv.FormatInt(max(0, r.Start.time.UnixMilli()), 10))
		case r.Exact:
			r.next.setIn(query)
		case !r.FromGroup:
			r.next.setFirstIn(query)
		}
	})
}

// following makes no stream if each page is committed, because that would make a page of each message.
func (r *partitionRead) following(p *page) (Request, bool) {
	waits := !r.UntilEnd && !r.CommitEachPage
	return r.request(waits, historyOffset{p.Next, p.History}.setIn), waits || p.Truncated
}

func (r *partitionRead) request(waits bool, setPosition func(url.Values)) Request {
	q := pageRequest(0)
	if waits {
		q = pageRequest(pollWait)
	}
	q.Path, q.Budget = partitionPath(r.Topic, cmp.Or(r.Group, readerGroup), r.From.Partition), r.Budget
	q.Header = http.Header{"Accept": {r.accept}}
	maps.Copy(q.Header, r.Header)
	q.readsPage = len(r.Header) == 0 // A direct connection does not check headers.
	setPosition(q.Query)
	r.Filter.setIn(q.Query)
	if r.atLeader.Load() {
		q.Query.Set("consistency", "leader")
	}
	if r.Query != nil {
		r.Query(q.Query)
	}
	return q
}

func (r *partitionRead) sendCommit(ctx context.Context, q Request, offsets []partitionOffset) error {
	if r.Group == "" {
		return errors.New("the method Done of a page needs a Group")
	}
	q.Path, q.name = groupPath(r.Group)+"/commit", r.Topic
	q.Header, q.Budget = r.Header, r.Budget
	if err := r.client.post(ctx, q, object{"offsets": offsets}, nil); err != nil {
		return fmt.Errorf("commit offset %d: %w", offsets[0].Offset, err)
	}
	return nil
}
