package maintenance

import (
	"context"
	"time"

	"ayder/engine"
)

// AwaitLoops returns what the loops pass to ask's callback, for the caller to release. False: they have not answered in
// time, or lifetime has ended. A late answer is released here.
func AwaitLoops[T interface{ Release() }](
	lifetime context.Context, timeout time.Duration, ask func(done func([]T)),
) (all []T, ok bool) {
	taken := make(chan []T, 1)
	ask(func(all []T) { taken <- all })
	select {
	case all := <-taken:
		return all, true
	case <-lifetime.Done():
	case <-time.After(timeout):
		go func() {
			select {
			case all := <-taken:
				engine.ReleaseAll(all)
			case <-lifetime.Done():
			}
		}()
	}
	return nil, false
}
