package slow

// span is a stretch of time.
type span struct{ from, to int64 }

func (s span) length() int64 { return max(s.to-s.from, 0) }

// within is the part of s that lies in other. It has no length if there is none.
func (s span) within(other span) span { return span{max(s.from, other.from), min(s.to, other.to)} }

func (s span) overlaps(other span) bool { return s.from <= other.to && other.from <= s.to }

// ring keeps the last values that were added. It grows as needed, so a server that never stalls has no memory in it.
type ring[T any] struct {
	values []T
	oldest int
}

func (r *ring[T]) add(v T, most int) {
	if len(r.values) < most {
		r.values = append(r.values, v)
		return
	}
	r.values[r.oldest] = v
	r.oldest = (r.oldest + 1) % most
}

// newestFirst yields the values, which may be changed in place.
func (r *ring[T]) newestFirst(yield func(*T) bool) {
	for i := len(r.values) - 1; i >= 0; i-- {
		if !yield(&r.values[(r.oldest+i)%len(r.values)]) {
			return
		}
	}
}
