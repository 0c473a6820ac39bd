package eval

import (
	"fmt"
	"time"
)

// timeWait is what a pipeline waits for before it reads on or gives its next row.
type timeWait struct {
	kind  waitKind
	input string
	ms    int64 // or the partition
	sql   bool  // the pipeline is written in SQL
}

type waitKind uint8

const (
	waitNothing waitKind = iota
	waitPartition
	waitTime
	waitSilence
	waitIdle
	waitAhead
	waitMessage
	waitStamps
	waitOtherSide
	waitTable
	waitWriter
	waitRebuild
)

func (r *Executor) describeWait(s *pipeSource, needMs int64, blocks, timeMoves bool) timeWait {
	w := timeWait{waitMessage, r.inputName(s), needMs, r.sql}
	switch {
	case s.writers != nil && (s.limitMs < needMs || r.writersLag(s)):
		w.kind, w.input = waitWriter, s.slowestWriter
	case timeMoves && len(s.ahead) > 0 && s.ahead[len(s.ahead)-1] >= needMs:
		w.kind = waitAhead
	case timeMoves && r.goesByClock(s):
		w.kind = waitTime
	case timeMoves && s.reachedMs >= needMs:
		w.kind = waitSilence
	case timeMoves && r.times.IdleTimeoutMs != nil:
		w.kind = waitIdle
	case blocks:
		w.kind = waitOtherSide
	case s.written && s.writers == nil && s.clock == nil && s.stamps == 0:
		w.kind = waitStamps
	}
	return w
}

func (r *Executor) inputName(s *pipeSource) string {
	if p := r.pipe.Spec().Inputs[s.index].Pattern; p != nil {
		return p.Glob
	}
	return s.cursors[0].name
}

// String is empty if it waits only for more messages.
func (w timeWait) String() string {
	at := time.UnixMilli(w.ms).UTC().Format(timeLayout)
	advice, ahead := "set window.idle_timeout_ms to go on without", "window.max_ahead_ms"
	if w.sql {
		advice, ahead = "give the pipeline WITH (idle_timeout = INTERVAL '1 minute') to go on without", "max_ahead"
	}
	switch w.kind {
	case waitPartition:
		return fmt.Sprintf("partition %d of %q, which is behind; %s it", w.ms, w.input, advice)
	case waitTable:
		return fmt.Sprintf("table %q to be loaded", w.input)
	case waitTime:
		return fmt.Sprintf("the time of %q to reach %s", w.input, at)
	case waitSilence:
		return fmt.Sprintf("the partitions of %q that are behind, until they have been silent for %v",
			w.input, pipeSilenceMs*time.Millisecond)
	case waitIdle:
		return fmt.Sprintf("a message in %q with a time of %s or later, or its idle timeout to move the time that far",
			w.input, at)
	case waitAhead:
		return fmt.Sprintf("the server's clock to reach %s; the times in %q are ahead of it by more than %s",
			at, w.input, ahead)
	case waitMessage:
		return fmt.Sprintf("a message in %q with a time of %s or later; %s one", w.input, at, advice)
	case waitStamps:
		return fmt.Sprintf("a message in %q, since the log does not say who stamped the last one; %s one",
			w.input, advice)
	case waitOtherSide:
		return fmt.Sprintf("a message in %q with a time of %s or later, before it reads more of the other side; %s one",
			w.input, at, advice)
	case waitWriter:
		return fmt.Sprintf("pipeline %q, which may still write earlier rows to its input", w.input)
	case waitRebuild:
		return "its open windows to be rebuilt from the log"
	}
	return ""
}
