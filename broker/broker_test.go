package broker

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/record"
	"ayder/test/testkit"
)

// All that a front end needs works without HTTP.
func TestLifeWithoutHTTP(t *testing.T) {
	for _, loops := range []int{1, 4} {
		t.Run(fmt.Sprint(loops, " loops"), func(t *testing.T) {
			f := newFixture(t, loops)
			partitions := Partitions(f.create("t", 4))
			joined, err := f.call().Join("g", member("m"))
			testkit.Must(f.t, err)
			for i, p := range partitions {
				f.appendWaitAndRead(p)
				f.commitAsMember(p, joined.Group.Generation())
				f.putGetAndDelete(fmt.Sprint("namespace", i))
			}
			var lags []uint64
			_, err = f.call().Positions("g", func(p Position) { lags = append(lags, p.Lag()) })
			if err != nil || !slices.Equal(lags, []uint64{1, 1, 1, 1}) {
				t.Errorf("lags %v: %v", lags, err)
			}
			testkit.Must(f.t, errors.Join(f.call().Leave("g", "m"), f.call().DeleteTopic("t")))
			if _, err := f.call().Topic("t"); !errors.Is(err, problem.UnknownTopic) || f.isMember("m") {
				t.Error("the topic or the member is still there: ", err)
			}
		})
	}
}

func (f *fixture) appendWaitAndRead(p *engine.Partition) {
	var sub Subscription
	var seen atomic.Uint64
	f.on(Catalogue, func(l *Loop) {
		var want error
		if p.Shard() != l.Index() {
			want = WrongLoop(p.Shard())
		}
		if got, err := l.OpenPartition(new(Request), []byte("t"), p.Stream().Partition); got != p || err != want {
			f.t.Errorf("opening %v: %v, want %v", p.Stream(), err, want)
		}
		l.Subscribe(&sub, p.Stream(), func() { seen.Store(p.Next()) })
	})
	f.hold()
	appended := f.append(p, "a", "b")
	f.awaitCommits(1)
	if len(appended) > 0 || p.Next() > 0 {
		f.t.Error("answered or visible before the commit")
	}
	f.log.Release()
	testkit.Must(f.t, <-appended)
	testkit.Eventually(f.t, "the notification", func() bool { return seen.Load() == 2 })
	f.on(Catalogue, func(l *Loop) { l.Unsubscribe(&sub) })
	if got := f.read(p.Stream(), 0, 2); !slices.Equal(got, []string{"a", "b"}) {
		f.t.Errorf("read %q", got)
	}
}

func (f *fixture) commitAsMember(p *engine.Partition, generation uint64) {
	r := new(Request)
	group := []byte("g")
	id := []byte("m")
	f.on(Catalogue, func(l *Loop) {
		_, err := l.members.Heartbeat(r, group, id, generation, true)
		if err = errors.Join(err, l.members.Fence(r, group, id, generation, p.Stream())); err != nil {
			f.t.Error(err)
		}
		if err := l.members.Fence(r, group, id, generation+1, p.Stream()); !errors.Is(err, problem.Fenced) {
			f.t.Error("another generation: ", err)
		}
	})
	testkit.Must(f.t, <-f.write(p.Stream(), func(l *Loop) (*record.Batch, error) {
		w, err := l.CommitOffset(r, p, group, 1)
		return w.Batch, err
	}))
}

func streamOf(namespace string) record.Stream {
	return engine.KVStream(engine.KVBucketOf([]byte(namespace)))
}

// withKey runs an operation on the key k of a namespace, and waits for its commit.
func (f *fixture) withKey(namespace string, operation func(*Loop, Key) (Write, error)) error {
	return <-f.write(streamOf(namespace), func(l *Loop) (*record.Batch, error) {
		k, err := l.keys.Route(new(Request), nil, []byte(namespace), []byte("k"))
		if err != nil {
			return nil, err
		}
		w, err := operation(l, k)
		return w.Batch, err
	})
}

func (f *fixture) putGetAndDelete(namespace string) {
	var entry engine.KVEntry
	get := func(l *Loop, k Key) (_ Write, err error) {
		entry, err = l.keys.Get(new(Request), k)
		return Write{}, err
	}
	create := func(l *Loop, k Key) (Write, error) {
		return l.keys.Put(k, []byte("v"), engine.KVOptions{HasCAS: true}, nil)
	}
	testkit.Must(f.t, f.withKey(namespace, create))
	if err := f.withKey(namespace, create); !errors.Is(err, problem.CASMismatch) {
		f.t.Error("created twice: ", err)
	}
	testkit.Must(f.t, f.withKey(namespace, get))
	if got := f.read(streamOf(namespace), entry.Offset, entry.Offset+1); !slices.Equal(got, []string{"v"}) {
		f.t.Errorf("the value is %q", got)
	}
	testkit.Must(f.t, f.withKey(namespace, func(l *Loop, k Key) (Write, error) {
		return l.keys.Delete(k, engine.KVOptions{}, nil)
	}))
	if err := f.withKey(namespace, get); !errors.Is(err, problem.UnknownKey) {
		f.t.Error("after the deletion: ", err)
	}
}
