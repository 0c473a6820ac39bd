package broker

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
	"ayder/raftlog"
	"ayder/test/testkit"
)

func (f *fixture) commitAt(p *engine.Partition, offset uint64, groups ...string) {
	f.t.Helper()
	for _, group := range groups {
		testkit.Must(f.t, <-f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
			w, err := l.CommitOffset(&Request{}, p, []byte(group), offset)
			return w.Batch, err
		}))
	}
}

// sweep sweeps n times, and wants these groups to be left in p.
func (f *fixture) sweep(n int, p *engine.Partition, want ...string) {
	f.t.Helper()
	for range n {
		testkit.Must(f.t, f.SweepGroups())
	}
	var got []string
	f.on(p.Stream(), func(*Loop) { p.EachGroup(func(name string, _ uint64) { got = append(got, name) }) })
	slices.Sort(got)
	if !slices.Equal(got, want) {
		f.t.Fatalf("groups %q, want %q", got, want)
	}
}

func TestOnlyUnusedGroupsExpire(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newFixture(t, loops)
		topic := f.create("t", 2)
		p, other := topic.Partition(0), topic.Partition(1)
		testkit.Must(f.t, <-f.append(p, "a", "b"))
		f.commitAt(p, 1, "commits", "elsewhere", "g", "reads", "unused")
		f.commitAt(p, 2, "waits")
		testkit.Must(f.t, joinAs("m")(f.call()))
		stream := Subscription{Group: "waits"}
		f.on(p.Stream(), func(l *Loop) { l.Subscribe(&stream, p.Stream(), func() {}) })
		f.sweep(groupTicks, p, "commits", "elsewhere", "g", "reads", "unused", "waits")

		f.commitAt(p, 1, "commits") // changes nothing
		f.commitAt(other, 0, "elsewhere")
		f.UseGroup([]byte("reads"))
		f.sweep(1, p, "commits", "elsewhere", "g", "reads", "waits")

		testkit.Must(f.t, f.call().Leave("g", "m"))
		f.on(p.Stream(), func(l *Loop) { l.Unsubscribe(&stream) })
		f.sweep(groupTicks, p, "g", "waits")
		f.sweep(1, p)
	}
}

// changingCluster has one member, whom a test may replace.
type changingCluster struct {
	leadingCluster
	member atomic.Value
}

func (c *changingCluster) Status() *raftlog.Status {
	id, _ := c.member.Load().(string)
	return &raftlog.Status{Leader: "a", Members: []raftlog.MemberStatus{{Peer: raftlog.Peer{ID: id}}}}
}

func TestGroupsExpireInACluster(t *testing.T) {
	cluster, down := new(changingCluster), errors.New("a node is down")
	f := newFixture(t, 1, func(o *Options) {
		o.Cluster = cluster
		o.UnusedElsewhere = func(_ context.Context, groups []string) ([]string, error) {
			return slices.DeleteFunc(groups, func(name string) bool { return name == "elsewhere" }), down
		}
	})
	p := f.create("t", 1).Partition(0)
	f.commitAt(p, 0, "elsewhere", "unused")
	f.sweep(groupTicks, p, "elsewhere", "unused")
	f.BeginTerm()
	f.sweep(groupTicks, p, "elsewhere", "unused")
	cluster.member.Store("b")
	f.sweep(1+groupTicks, p, "elsewhere", "unused")
	if err := f.SweepGroups(); err != down {
		t.Fatal(err)
	}
	f.sweep(0, p, "elsewhere", "unused")
	down = nil
	f.sweep(1, p, "elsewhere")
}

func TestACommitThatMeetsItsGroupsExpiryIsKept(t *testing.T) {
	f := newFixture(t, 1)
	p := f.create("t", 1).Partition(0)
	f.commitAt(p, 0, "g")
	f.sweep(groupTicks, p, "g")
	f.hold()
	swept := f.begin(func(*Call) error { return f.SweepGroups() })
	f.awaitCommits(1)
	tried := make(chan struct{}, 2)
	committed := f.begin(func(c *Call) error {
		return c.write(p.Stream(), func(l *Loop) (command, error) {
			tried <- struct{}{}
			w, err := l.CommitOffset(&c.Request, p, []byte("g"), 0)
			return command{batch: w.Batch}, err
		})
	})
	<-tried
	f.log.Release()
	testkit.Must(f.t, <-swept)
	testkit.Must(f.t, <-committed)
	f.sweep(0, p, "g")
}
