package invariant

import "fmt"

// TurnStepsMax bounds the work of one turn of a loop. A step costs about as much as looking up a job or a key. Every
// long task takes far fewer per turn, so that several may meet.
const TurnStepsMax = 1 << 15

// Work counts the steps that a loop spends on stored state, such as jobs, groups and timers. Work in proportion to the
// bytes of a request or a frame is left out, because those have limits of their own. Without the tag it costs nothing.
type Work struct{ steps int }

// Add counts steps.
func (w *Work) Add(steps int) {
	if Enabled {
		w.steps += steps
	}
}

// EndTurn panics if the turn has taken too many steps, and begins the next.
func (w *Work) EndTurn() {
	if !Enabled {
		return
	}
	if w.steps > TurnStepsMax {
		panic(fmt.Sprintf("bug: a turn of a loop has taken %d steps, and may take %d", w.steps, TurnStepsMax))
	}
	w.steps = 0
}
