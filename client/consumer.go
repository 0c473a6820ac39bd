package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"time"
)

// Group describes a member of a consumer group.
type Group struct {
	Name   string
	Topics []string
	// Member must be unique in the group. The default is random. With a fixed one, a program that restarts after a
	// crash gets its partitions back at once.
	Member string
	// Session is how long a member that has died keeps its partitions. The default is 10 seconds.
	Session time.Duration

	// Start is where the group begins in a topic in which it has neither offsets nor members. The default is the oldest
	// message. It never moves an existing group.
	Start Start
	// UntilEnd ends the loop once the group has handled what was there when the loop began, also in the partitions of
	// other members. It may yield later messages too.
	UntilEnd bool
	// IdleTimeout has [Client.Batches] yield an empty list when the loop has waited this long for a first message.
	// Unlike a deadline of the context, it keeps the member in its group.
	IdleTimeout time.Duration
	// ManualCommit leaves all commits to [Consumer.Commit], or to [CommitOp].
	ManualCommit bool
	// CommitEachPage commits after each page of up to 1,000 messages, and waits for that, instead of committing in the
	// background. A crash then repeats at most that page. It is slower, and costs the server a write for each page.
	CommitEachPage bool
	// OnReset is told when the member does not go on where it was, before the records that follow. It is called on the
	// goroutine of the loop or of [Consumer.Commit], after [Options.OnWarning] has been told.
	OnReset func(OffsetReset)

	// ManualDone is for programs that hand records to other goroutines. Only [Consumer.Done] then finishes a record,
	// and a partition is committed up to its oldest record that is not done.
	ManualDone bool
	// MaxUnfinished is how many records there may be from the oldest unfinished ones on, before the loop waits. A
	// crash repeats them. The default is 1,000.
	MaxUnfinished int
	// HandOver is how long the member waits for unfinished records before it gives up their partition, or leaves.
	// The default is 30 seconds.
	HandOver time.Duration

	// Pattern stands instead of Topics for all that match and that the token may read, as in "orders.*". A star is any
	// run of characters. A new topic is read from its first message, even if it was created between two runs: Start
	// counts only while the group has no offset in any of them. Topics that end in ".dead" never match.
	Pattern string
}

// Start is where a new group or a [Reader] begins. The zero value is the oldest message.
type Start struct {
	atEnd bool
	time  time.Time
}

// AtEnd skips the messages that exist.
func AtEnd() Start { return Start{atEnd: true} }

// AtTime begins with the first message whose time is t or later, or at the end if there is none.
func AtTime(t time.Time) Start { return Start{time: t} }

// Consume joins a group and yields the messages of its share of the partitions, each at least once and in order.
//
// A message is done when the loop asks for the next. What is done is committed in the background within about 0.2
// seconds, before a partition goes to another member, and when the loop ends. So if the body breaks, returns or panics,
// its message is delivered again; to stop after a message, cancel ctx or use [Consumer.Commit]. A body that collects
// messages or passes them on would lose them if that failed later: use [Client.Batches] or [Group.ManualDone].
//
// The body may take any time, because the session is renewed in the background. If the commit after the end of ctx
// fails, the loop gets that error. [Options.OnWarning] hears of any other commit that fails without ending the loop.
func (c *Client) Consume(ctx context.Context, g Group) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) { c.hiddenConsumer(g).Records(ctx)(yield) }
}

// Batches is like [Client.Consume] for lists of 1 to size messages. A list is yielded when it is full, or wait after
// its first message has come. It is committed when the loop asks for the next. If the body breaks, returns or panics,
// all of it is delivered again. The body may keep the list. Only [Group.IdleTimeout] yields empty ones.
func (c *Client) Batches(ctx context.Context, g Group, size int, wait time.Duration) iter.Seq2[[]Record, error] {
	return func(yield func([]Record, error) bool) { c.hiddenConsumer(g).Batches(ctx, size, wait)(yield) }
}

// Consumer is for programs that commit or finish records by themselves. It is a member of its group while one of its
// loops runs. Only Done and Fail are safe for concurrent use.
type Consumer struct {
	client  *Client
	group   Group
	hidden  bool                   // from the program, which has only a loop
	member  atomic.Pointer[member] // of the latest loop
	looping atomic.Bool            // only with ManualDone
}

// NewConsumer returns a Consumer, which does not join yet and needs no closing.
func (c *Client) NewConsumer(g Group) *Consumer { return &Consumer{client: c, group: g} }

func (c *Client) hiddenConsumer(g Group) *Consumer {
	return &Consumer{client: c, group: g, hidden: true}
}

// Records is [Client.Consume].
func (c *Consumer) Records(ctx context.Context) iter.Seq2[Record, error] {
	return iterate(ctx, func(yield func(Record) bool) error {
		return c.loop(ctx, yielding{yieldRecord: yield, size: 1})
	})
}

// Batches is [Client.Batches].
func (c *Consumer) Batches(ctx context.Context, size int, wait time.Duration) iter.Seq2[[]Record, error] {
	return iterate(ctx, func(yield func([]Record) bool) error {
		return c.loop(ctx, yielding{yieldBatch: yield, size: size, wait: wait})
	})
}

func (c *Consumer) loop(ctx context.Context, y yielding) error {
	switch {
	case y.size < 1:
		return errors.New("the size of a batch must be at least 1")
	case c.group.IdleTimeout > 0 && y.yieldBatch == nil:
		return errors.New("with IdleTimeout, loop over Batches, because a timeout yields an empty batch")
	case c.group.ManualDone && c.hidden:
		return errors.New("with ManualDone, loop over a Consumer from NewConsumer, because only that has Done")
	case c.group.ManualDone && c.group.CommitEachPage:
		return errors.New("with ManualDone, MaxUnfinished and not CommitEachPage limits what a crash repeats")
	case c.group.ManualDone && c.looping.Swap(true):
		return errors.New("with ManualDone, a Consumer has one loop at a time; give each loop its own")
	}
	defer c.looping.Store(false)
	m := newMember(c.client, c.group, y)
	c.member.Store(m)
	return m.run(ctx)
}

// Done finishes records, in any order. It needs [Group.ManualDone]. A record whose partition has gone to another
// member, or whose offset now has another message, is ignored.
//
// A loop that ends waits for the records that its body has returned with, for up to [Group.HandOver]. What is done
// after that is committed only by [Consumer.Commit].
func (c *Consumer) Done(records ...Record) {
	if !c.group.ManualDone {
		c.Fail(errors.New("the method Done needs ManualDone; without that, a record is done when the loop goes on"))
	} else if m := c.member.Load(); m != nil {
		m.markDone(records)
	}
}

// Fail ends the loop with err, for a record that will never be done. The loop commits what is done, and waits for no
// other record. If it has ended already, [Options.OnWarning] is told of err.
func (c *Consumer) Fail(err error) {
	if m := c.member.Load(); m != nil {
		m.fail(cmp.Or(err, errors.New("the program has called Fail without an error")))
	}
}

// Commit commits all that the latest loop has yielded, including the current message or batch; with
// [Group.ManualDone], only what is done and follows nothing unfinished. Call it in the body, or after the loop. It goes
// on for up to 5 seconds after ctx has ended.
//
// If partitions have gone to another member since the last commit, or a restore has taken their messages back, the
// error matches [ErrFenced]. The loop can go on, and then reads from the group's offsets.
func (c *Consumer) Commit(ctx context.Context) error {
	if m := c.member.Load(); m != nil {
		return m.commitForProgram(ctx)
	}
	return nil
}
