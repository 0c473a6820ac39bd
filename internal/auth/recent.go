package auth

import "sync"

// recent is a map that forgets what has not been used for the longest, to stay within a size. Any goroutine may use it.
//
// It has two generations. When the young one has half of the size, it replaces the old one. So finding what is in use
// changes nothing, and no entry needs links.
type recent[K comparable, V any] struct {
	bytesMax int

	mu         sync.Mutex
	young, old map[K]sized[V]
	youngBytes int
}

type sized[V any] struct {
	value V
	bytes int
}

// get returns the zero value if there is none.
func (r *recent[K, V]) get(key K) V {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, _ := r.find(key)
	return e.value
}

func (r *recent[K, V]) put(key K, value V, bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(key, sized[V]{value, bytes})
}

// getOrPut returns the value that the key has, and gives it this one if it has none.
func (r *recent[K, V]) getOrPut(key K, value V, bytes int) V {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e, found := r.find(key); found {
		return e.value
	}
	r.add(key, sized[V]{value, bytes})
	return value
}

func (r *recent[K, V]) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.young, r.old = nil, nil
}

func (r *recent[K, V]) find(key K) (e sized[V], found bool) {
	if e, found = r.young[key]; !found {
		if e, found = r.old[key]; found {
			r.add(key, e)
		}
	}
	return e, found
}

func (r *recent[K, V]) add(key K, e sized[V]) {
	if r.young == nil || r.youngBytes+e.bytes > r.bytesMax/2 {
		r.old, r.young = r.young, map[K]sized[V]{}
		r.youngBytes = 0
	}
	r.young[key] = e
	r.youngBytes += e.bytes
}
