package broker

import (
	"slices"
	"testing"

	"ayder/engine"
	"ayder/internal/record"
)

func (f *fixture) commitAt(p *engine.Partition, offset uint64, groups ...string) {
	f.t.Helper()
	for _, group := range groups {
		f.must(<-f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
			w, err := l.CommitOffset(&Request{}, p, []byte(group), offset)
			return w.Batch, err
		}))
	}
}

// sweep sweeps n times, and wants these groups to be left in p.
func (f *fixture) sweep(n int, p *engine.Partition, want ...string) {
	f.t.Helper()
	for range n {
		f.must(f.call().sweepGroups())
	}
	var got []string
	f.on(p.Stream(), func(*Loop) { p.EachGroup(func(name string, _ uint64) { got = append(got, name) }) })
	if slices.Sort(got); !slices.Equal(got, want) {
		f.t.Fatalf("groups %q, want %q", got, want)
	}
}

func TestOnlyUnusedGroupsExpire(t *testing.T) {
	for _, loops := range []int{1, 4} {
		f := newFixture(t, loops)
		topic := f.create("t", 2)
		p, other := topic.Partition(0), topic.Partition(1)
		f.must(<-f.append(p, "a", "b"))
		f.commitAt(p, 1, "commits", "elsewhere", "g", "reads", "unused")
		f.commitAt(p, 2, "waits")
		f.must(joinAs("m")(f.call()))
		var stream Subscription
		f.on(p.Stream(), func(l *Loop) { l.Subscribe(&stream, p.Stream(), func() {}) })
		f.sweep(groupTicks, p, "commits", "elsewhere", "g", "reads", "unused", "waits")

		f.commitAt(p, 1, "commits") // changes nothing
		f.commitAt(other, 0, "elsewhere")
		f.on(p.Stream(), func(*Loop) { p.Resume([]byte("reads")) })
		f.sweep(1, p, "commits", "elsewhere", "g", "reads", "waits")

		f.must(f.call().Leave("g", "m"))
		f.on(p.Stream(), func(l *Loop) { l.Unsubscribe(&stream) })
		f.sweep(groupTicks, p, "g", "waits")
		f.sweep(1, p)
	}
}

func TestGroupsExpireInACluster(t *testing.T) {
	f := newFixture(t, 1, func(o *Options) { o.Cluster = new(leadingCluster) })
	p := f.create("t", 1).Partition(0)
	f.must(<-f.append(p, "a"))
	f.commitAt(p, 0, "behind")
	f.commitAt(p, 1, "done")
	f.sweep(groupTicks, p, "behind", "done")
	f.BeginTerm() // another leader may have heard of them
	f.sweep(groupTicks, p, "behind", "done")
	f.sweep(1, p, "done") // it may be waiting at a follower
	f.must(<-f.append(p, "b"))
	f.sweep(groupTicks, p, "done")
	f.sweep(1, p)
}
