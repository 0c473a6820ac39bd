package query

// A row goes through a list of stages. It is in slots that they all share, so a stage adds to it, drops it, or gives it
// to the next one several times:
//
//	a message, or a pair ─▶ lookups ─▶ filter ─▶ inputs of groups ─▶ time ─▶ the last stage
//
// The JSON form has its own way to read a message, and its own filter. The last stage belongs to whoever runs the list:
// it adds the row to its group, to a result, or to a pipeline's step.

// stage takes the row at hand. An error ends the message.
type stage interface{ take() error }

// stageFunc is a stage without a next one.
type stageFunc func() error

func (f stageFunc) take() error { return f() }

// filterStage drops the rows that do not meet a condition.
type filterStage struct {
	holds func() bool
	next  stage
}

func (s *filterStage) take() error {
	if !s.holds() {
		return nil
	}
	return s.next.take()
}

// timeStage finds a row's event time, and skips a row that needs one and has none. All others have matched.
type timeStage struct {
	*evaluator
	reads, needs bool
	next         stage
}

func (s *timeStage) take() error {
	if s.reads {
		s.timeOf(s.message)
		if s.sql != nil && s.sql.time != nil {
			s.sql.timeUse.noteTime(s.sql.WindowTime, s.timeValue, s.timed)
		}
	}
	if s.needs && !s.timed {
		s.why = s.whyNoTime()
		return nil
	}
	s.taken++
	return s.next.take()
}

func (e *evaluator) whyNoTime() error {
	switch {
	case e.sql == nil:
		return whyNoTime(e.values, e.q.window.tsField)
	case e.sql.time == nil:
		return errNotATime
	}
	return whyNoTimeIn(e.sql.WindowTime, e.timeValue)
}
