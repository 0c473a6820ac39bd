package query

// evaluator takes messages or pairs through the stages of one query. It belongs to one goroutine.
type evaluator struct {
	q       *Query
	decoder Decoder
	values  []Value
	matcher matcher
	stages  stage // the first

	// Of the message at hand.
	message   *Message // nil for a pair
	taken     int      // rows that have reached the last stage
	why       error    // it is skipped, or some of its rows are
	topic     string
	time      instant // of its last row
	timed     bool    // there is such a time
	timeValue *Value  // that it was read from, unless it is the log's

	topicText []byte     // see setTopic
	sql       *selectRow // nil in the JSON form
}

// verdict is what a message is to a query.
type verdict uint8

const (
	skipped verdict = iota
	unmatched
	matched
)

// newEvaluator is for the JSON form.
func newEvaluator(q *Query, last stageFunc) *evaluator {
	e := &evaluator{q: q, decoder: q.format.NewDecoder(q.fields.paths), values: make([]Value, len(q.fields.paths))}
	e.matcher.rules = q.rules
	e.stages = &filterStage{
		holds: func() bool { return e.matcher.all(q.filter, e.values) },
		next:  &timeStage{evaluator: e, reads: true, needs: !q.window.none() && len(q.measures) > 0, next: last},
	}
	return e
}

// dropRow is the last stage for whoever wants only the verdict.
func dropRow() error { return nil }

// newSelectEvaluator is for a Program's query.
func newSelectEvaluator(p *Program, tables []*LookupTable, counts *selectCounts, last stageFunc) *evaluator {
	row := newSelectRow(p, tables, counts)
	e := &evaluator{q: p.query, values: row.values, sql: row}
	if row.reader != nil {
		e.decoder = row.reader.decoder
	}
	windowed := p.Window != nil
	e.stages = row.stagesBefore(&timeStage{evaluator: e, reads: windowed, needs: windowed, next: last})
	return e
}

// evaluate decodes a message, and takes it through the stages. The error is one of theirs.
func (e *evaluator) evaluate(m *Message) (verdict, error) {
	e.message, e.taken = m, 0
	if e.q.rules.deletes(m) {
		e.noteTombstone()
		return unmatched, nil
	}
	if e.sql != nil {
		e.why = e.sql.read(e.decoder, m)
	} else {
		e.why = e.read(m)
	}
	if e.why != nil {
		return skipped, nil
	}
	err := e.stages.take()
	if err != nil {
		err = e.skipAtLimit(err)
	}
	what := e.verdict()
	if e.sql != nil {
		e.sql.watchMessage(what != unmatched)
	}
	return what, err
}

// evaluatePair takes a pair of a statement's join through the stages.
func (e *evaluator) evaluatePair(p *pair) error {
	e.taken, e.why = 0, nil
	e.sql.readPair(p)
	err := e.skipAtLimit(e.stages.take())
	if e.why != nil && !isUnnestLimit(e.why) { // its messages may be in other rows, so they are not skipped
		e.sql.counts.noteUnusable(e.sql.WindowTime)
	}
	return err
}

// skipAtLimit turns a limit of UNNEST into a reason to skip, and returns any other error.
func (e *evaluator) skipAtLimit(err error) error {
	if isUnnestLimit(err) {
		e.why = err
		return nil
	}
	return err
}

func (e *evaluator) verdict() verdict {
	switch {
	case e.why != nil:
		return skipped
	case e.taken == 0:
		return unmatched
	}
	return matched
}

func (e *evaluator) noteTombstone() {
	if e.sql != nil {
		e.sql.counts.tombstones++
	} else {
		clear(e.values)
	}
}

// read fills the slots of a message in the JSON form.
func (e *evaluator) read(m *Message) error {
	if err := e.decoder.Decode(m.Value, e.values); err != nil {
		clear(e.values)
		return err
	}
	e.resolve(m)
	e.matcher.message = m
	return nil
}

// resolve completes the values that the decoder has found in m.
func (e *evaluator) resolve(m *Message) {
	e.topic, e.topicText = m.TopicName, e.q.fields.setTopic(e.values, m, e.topicText)
	e.q.fields.resolve(e.values)
}

// timeOf finds a message's event time.
func (e *evaluator) timeOf(m *Message) {
	switch place := e.q.window.tsField; {
	case e.sql != nil && e.sql.time != nil:
		e.timeValue = e.sql.time()
	case place >= 0:
		e.timeValue = &e.values[place]
	default:
		e.time, e.timed = instant{ms: int64(m.TimeMs)}, m.TimeMs <= timeMsMax
		return
	}
	e.time, e.timed = e.q.rules.eventTime(e.timeValue, e.q.window.dated())
}

// appendRow appends what is shown of the message at hand. most is where it stops being looked at: the row is then too
// large.
func (e *evaluator) appendRow(b []byte, most int) []byte {
	if len(e.q.project) == 0 {
		return e.q.fields.topic.appendWhole(b, e.decoder, e.topic, most)
	}
	from := len(b)
	b = append(b, '{')
	for i := range e.q.project {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, e.q.project[i].label...)
		b = e.values[e.q.project[i].place].AppendJSON(b)
		if len(b)-from > most {
			break
		}
	}
	return append(b, '}')
}
