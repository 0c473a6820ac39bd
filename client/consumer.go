package client

import (
	"context"
	"errors"
	"iter"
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
	// ManualCommit leaves all commits to [Consumer.Commit], or to [CommitOp].
	ManualCommit bool
	// CommitEachPage commits after each page of up to 1,000 messages, and waits for that, instead of committing in the
	// background. A crash then repeats at most that page. It is slower, and costs the server a write for each page.
	CommitEachPage bool
	// OnReset is told when the member does not go on where it was, before the records that follow. It is called on the
	// goroutine of the loop or of [Consumer.Commit], after [Options.OnWarning] has been told.
	OnReset func(OffsetReset)
}

// Start is where a new group begins. The zero value is the oldest message.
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
// A message counts as handled when the loop asks for the next. Handled messages are committed in the background within
// about 0.2 seconds, before a partition goes to another member, and when the loop ends. So if the body breaks, returns
// or panics, its message is delivered again; to stop after a message, cancel ctx or use [Consumer.Commit]. A body that
// only collects messages would lose them if it failed later: use [Client.Batches].
//
// The body may take any time, because the session is renewed in the background. If the commit after the end of ctx
// fails, the loop gets that error. [Options.OnWarning] hears of any other commit that fails without ending the loop.
func (c *Client) Consume(ctx context.Context, g Group) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) { c.NewConsumer(g).Records(ctx)(yield) }
}

// Batches is like [Client.Consume] for lists of 1 to size messages. A list is yielded when it is full, or wait after
// its first message has come. It is committed when the loop asks for the next. If the body breaks, returns or panics,
// all of it is delivered again. The body may keep the list.
func (c *Client) Batches(ctx context.Context, g Group, size int, wait time.Duration) iter.Seq2[[]Record, error] {
	return func(yield func([]Record, error) bool) { c.NewConsumer(g).Batches(ctx, size, wait)(yield) }
}

// Consumer is for programs that commit by themselves. It is a member of its group while one of its loops runs, and is
// not safe for concurrent use.
type Consumer struct {
	client *Client
	group  Group
	member *member // of the latest loop
}

// NewConsumer returns a Consumer, which does not join yet and needs no closing.
func (c *Client) NewConsumer(g Group) *Consumer { return &Consumer{client: c, group: g} }

// Records is [Client.Consume].
func (c *Consumer) Records(ctx context.Context) iter.Seq2[Record, error] {
	return iterate(ctx, func(yield func(Record) bool) error {
		c.member = newMember(c.client, c.group)
		return c.member.run(ctx, yielding{yieldRecord: yield})
	})
}

// Batches is [Client.Batches].
func (c *Consumer) Batches(ctx context.Context, size int, wait time.Duration) iter.Seq2[[]Record, error] {
	return iterate(ctx, func(yield func([]Record) bool) error {
		if size < 1 {
			return errors.New("the size of a batch must be at least 1")
		}
		c.member = newMember(c.client, c.group)
		return c.member.run(ctx, yielding{yieldBatch: yield, size: size, wait: wait})
	})
}

// Commit commits all that the latest loop has yielded, including the current message or batch. Call it in the body, or
// after the loop. It goes on for up to 5 seconds after ctx has ended.
//
// If partitions have gone to another member since the last commit, or a restore has taken their messages back, the
// error matches [ErrFenced]. The loop can go on, and then reads from the group's offsets.
func (c *Consumer) Commit(ctx context.Context) error {
	if c.member == nil {
		return nil
	}
	return c.member.commitYielded(ctx)
}
