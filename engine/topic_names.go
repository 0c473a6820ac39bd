package engine

import (
	"hash/maphash"
	"sync/atomic"
)

const nameBuckets = 1 << 14 // six names each at 100,000 topics

// nameSeed keeps clients from choosing names that share a bucket. Like a map's seed, it does not show in the state.
var nameSeed = maphash.MakeSeed()

// nameTable finds topics by name. One goroutine at a time writes, and all may read.
//
// Every loop looks names up on every request, so reading takes no lock: a bucket never changes, and a write replaces it
// by a copy. There are many buckets to keep those copies small, since startup makes one for every topic.
type nameTable [nameBuckets]atomic.Pointer[[]namedTopic]

type namedTopic struct {
	hash  uint64
	topic *Topic
}

func (n *nameTable) bucket(hash uint64) []namedTopic {
	if b := n[hash%nameBuckets].Load(); b != nil {
		return *b
	}
	return nil
}

func (n *nameTable) get(name []byte) *Topic {
	hash := maphash.Bytes(nameSeed, name)
	for _, e := range n.bucket(hash) {
		if e.hash == hash && e.topic.spec.Name == string(name) {
			return e.topic
		}
	}
	return nil
}

// set makes t what is found under a name, nil for nothing.
func (n *nameTable) set(name string, t *Topic) {
	hash := maphash.String(nameSeed, name)
	old := n.bucket(hash)
	b := make([]namedTopic, 0, len(old)+1)
	for _, e := range old {
		if e.hash != hash || e.topic.spec.Name != name {
			b = append(b, e)
		}
	}
	if t != nil {
		b = append(b, namedTopic{hash, t})
	}
	n[hash%nameBuckets].Store(&b)
}
