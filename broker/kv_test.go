package broker

import (
	"testing"
	"time"

	"ayder/engine"
)

// A batch stays open for as long as the commits before it take. Whoever held a lock must not renew it after its end.
func TestAKeyExpiresWhileItsBatchIsOpen(t *testing.T) {
	f := newFixture(t, 1)
	namespace := []byte("n")
	k := Key{Bucket: engine.KVBucketOf(namespace), Full: engine.AppendKVKey(nil, namespace, []byte("lock"))}
	f.on(Catalogue, func(l *Loop) {
		held, err := l.keys.Put(k, []byte("a"), engine.KVOptions{TTLMs: 5}, nil)
		if err != nil {
			t.Error(err)
		}
		time.Sleep(10 * time.Millisecond)
		if _, err := l.keys.Put(k, []byte("a"), engine.KVOptions{HasCAS: true, CAS: held.CAS}, nil); err == nil {
			t.Error("an expired key was changed by its version")
		}
	})
}
