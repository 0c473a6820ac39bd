package engine

// Pause is called between short stretches of work that goes through all of the state, off the loops. It may block, to
// leave the cores to others. bytes is about how much of the state the stretch has covered. A nil Pause is never called.
type Pause func(bytes int64)

const (
	pauseSteps = 4096 // between two calls: a few hundred microseconds at most
	stepBytes  = 16
)

// longWork counts the steps of such work, one for each key, job or the like.
type longWork struct {
	pause Pause
	steps int
}

func (w *longWork) step() {
	w.steps++
	if w.steps%pauseSteps == 0 && w.pause != nil {
		w.pause(pauseSteps * stepBytes)
	}
}
