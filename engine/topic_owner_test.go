package engine

import (
	"cmp"
	"strings"
	"testing"
)

func (w *world) wantOwner(name, want string) {
	w.t.Helper()
	// A checkpoint without noted owners is what 0.2.0 has written.
	for _, e := range []*Engine{w.e, w.recovered(Config{Shards: 3}, w.checkpoint(), len(w.frames))} {
		if got := string(e.Owner([]byte(name))); got != cmp.Or(want, name) {
			w.t.Errorf("%q is owned by %q, want %q", name, got, want)
		}
	}
}

func (w *world) defaultQueue(topic, group string) *Queue {
	return w.configureQueue(w.topic(topic, 1), group, DefaultQueueSettings(topic, group))
}

func TestOwnersFollowFromQueueGroups(t *testing.T) {
	w := newWorld(t, Config{Shards: 2})
	inner := w.defaultQueue("shop.a", "b")
	w.wantOwner("shop.a.b.dead", "shop.a")
	outer := w.defaultQueue("shop", "a.b")
	w.wantOwner("shop.a.b.dead", "shop")
	w.defaultQueue("shop.a.b.dead", "again")
	w.wantOwner("shop.a.b.dead.again.dead", "shop")

	shop, s := w.e.Topic([]byte("shop")), outer.Settings()
	for name, owner := range map[string]string{
		SpareDeadTopic("shop", "a.b", 0): "shop", SpareDeadTopic("shop", "a.b", 1<<64-1): "shop",
		"shop.all.dead": "", "shop.a.b-1.dead": "",
	} {
		s.DeadTopic = name
		w.configureQueue(shop, "a.b", s)
		w.wantOwner(name, owner)
	}
	w.wantOwner("shop.a.b.dead", "shop.a")

	inner.Delete(w.open[inner.host.Shard()])
	w.commit()
	w.wantOwner("shop.a.b.dead", "")
	for _, name := range []string{"shop", "shop.a.b.dead"} {
		w.catalogue().DeleteTopic(w.open[CatalogueShard], []byte(name))
	}
	w.commit()
	for _, shard := range w.e.shards {
		shard.dropDeleted()
	}
	if left := w.e.deadTopics.users; len(left) > 0 {
		t.Error(left)
	}
}

func TestCutNamesHaveOwners(t *testing.T) {
	w := newWorld(t, Config{})
	topic, group := strings.Repeat("t", 200), strings.Repeat("g", 100)
	name := topic
	for range 3 { // the third name is the first again
		name = w.defaultQueue(name, group).Settings().DeadTopic
		w.wantOwner(name, topic)
	}
	spare := SpareDeadTopic(topic, group, 7)
	if !ValidName(spare) || !isDerived(spare, topic, group) {
		t.Error(spare)
	}
}

func TestGroupInFlightHoldsItsDeadTopic(t *testing.T) {
	w := newWorld(t, Config{})
	w.e.Shard(0).Queues().Configure(w.open[0], w.topic("t", 1), "g", DefaultQueueSettings("t", "g"), false)
	if owner := w.e.Owner([]byte("t.g.dead")); string(owner) != "t" {
		t.Errorf("in flight: %q", owner)
	}
	w.catalogue().CreateTopic(w.open[0], TopicSpec{Name: "t.g.dead", Partitions: 1})
	w.e.Shard(0).Rollback()
	if w.e.DeadTopicInUse("t.g.dead") {
		t.Error("the name is in use after the rollback")
	}
}

func sampleOwners(t testing.TB) *world {
	w := newWorld(t, Config{})
	w.catalogue().NoteOwner(w.open[0], w.topic("t.g.dead", 1), "t")
	w.commit()
	return w
}

func TestOwnersOfVersion3(t *testing.T) { goldenLog(t, "owners", sampleOwners(t)) }
