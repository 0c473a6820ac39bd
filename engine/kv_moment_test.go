package engine

import (
	"fmt"
	"maps"
	"testing"

	"ayder/test/testkit"
)

func keysAt(m *KVMoment) (all map[string]KVEntry, ok bool) {
	all, prefix := map[string]KVEntry{}, fullKey("ns", "")
	for page := (KVPage{From: prefix}); page.From != nil; {
		if page, ok = m.Page(prefix, page.From); !ok {
			return nil, false
		}
		for _, k := range page.Keys {
			all[string(k.Full)] = k.KVEntry
		}
	}
	return all, true
}

func TestMomentsStayAsTheyWere(t *testing.T) {
	w, random := newWorld(t, Config{}), testkit.Random(t)
	shard, bucket := w.kvShard("ns")
	var moments [4]*KVMoment
	var want [len(moments)]map[string]KVEntry
	const rounds = 100
	for range rounds {
		for range random.IntN(kvEarlierMin / rounds) { // with more changes in all, the moments may be lost
			key := fmt.Sprint(random.IntN(300))
			if random.IntN(4) == 0 {
				_, _ = w.kvDelete("ns", key, KVOptions{}) // it may not be there
			} else {
				w.kvPut("ns", key, "v", KVOptions{})
			}
		}
		w.commit()
		i := random.IntN(len(moments))
		if m := moments[i]; m != nil {
			if got, ok := keysAt(m); !ok || !maps.Equal(got, want[i]) {
				t.Fatalf("moment %d has %v, want %v", m.next, got, want[i])
			}
			m.Release()
		}
		moments[i], want[i] = shard.KV().Moment(bucket), map[string]KVEntry{}
		shard.KV().List([]byte("ns"), nil, nil, 0, func(key []byte, e KVEntry, live bool) bool {
			if live {
				want[i][string(fullKey("ns", string(key)))] = e
			}
			return true
		})
	}
	ReleaseAll(moments[:])
	if w.e.kv[bucket].past != nil {
		t.Error("earlier items are kept for nobody")
	}
}

func TestAMomentIsLostWhenManyKeysChange(t *testing.T) {
	w := newWorld(t, Config{})
	shard, bucket := w.kvShard("ns")
	put := func(keys int) {
		for i := range 2 * kvEarlierMin {
			w.kvPut("ns", fmt.Sprint(i%keys), "v", KVOptions{})
			if i%100 == 0 {
				w.commit()
			}
		}
		w.commit()
	}
	put(2 * kvEarlierMin)
	old := shard.KV().Moment(bucket)
	put(10)
	if _, ok := keysAt(old); !ok {
		t.Fatal("a few busy keys have ended the moment")
	}
	put(2 * kvEarlierMin)
	fresh := shard.KV().Moment(bucket)
	if _, ok := keysAt(old); ok {
		t.Error("the bucket is kept twice")
	}
	old.Release()
	if all, _ := keysAt(fresh); len(all) != 2*kvEarlierMin {
		t.Errorf("a later moment has %d keys", len(all))
	}
}
