package broker

import (
	"slices"

	"ayder/internal/record"
)

// Watch keeps the list of those of a reader's many streams that may have news, so that a read need not look at the
// others. It lasts from one read to the next, and belongs to one loop. Like a Subscription, it may hear of a change a
// few turns late. It must not be copied once it has entries.
type Watch[T any] struct {
	Loop   *Loop
	Notify func(*T) // is told of each change, as by Subscribe; may be nil

	listed []*Watched[T]
}

// Watched is a stream in a Watch, with what the reader keeps for it. It must not be copied until it is removed.
type Watched[T any] struct {
	Value T

	subscription Subscription
	listed       bool
}

// Add begins to watch a stream, and lists it.
func (w *Watch[T]) Add(e *Watched[T], s record.Stream) {
	w.List(e)
	w.Loop.Subscribe(&e.subscription, s, func() {
		w.List(e)
		if w.Notify != nil {
			w.Notify(&e.Value)
		}
	})
}

// Remove ends the watch of a stream. Each that was added must be removed.
func (w *Watch[T]) Remove(e *Watched[T]) { w.Loop.Unsubscribe(&e.subscription) }

// List puts a stream on the list as if it had changed.
func (w *Watch[T]) List(e *Watched[T]) {
	if !e.listed {
		e.listed, w.listed = true, append(w.listed, e)
	}
}

// Sift calls keep for each listed stream, in the order of their listing, and takes those off the list for which it
// returns false. keep must not call the Watch.
func (w *Watch[T]) Sift(keep func(*T) bool) {
	w.listed = slices.DeleteFunc(w.listed, func(e *Watched[T]) bool {
		e.listed = e.subscription.feed != nil && keep(&e.Value)
		return !e.listed
	})
}
