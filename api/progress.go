package api

import "strconv"

// Progress of a long query or join, for a client that accepts JSON lines: a line every second, then the answer.
//
// The stream opens with the first line of progress. Until then the request is an ordinary one, so a quick answer keeps
// its connection and an early error its status.

// report tells the loop how far the evaluation is. Workers only.
func (t *task) report(at int64) {
	var scanned, total uint64
	for i := range t.inputs {
		read, all := t.inputs[i].progress()
		scanned, total = scanned+read, total+all
	}
	line := strconv.AppendUint([]byte(`{"progress":{"scanned":`), scanned, 10)
	line = appendMember(line, "total", total)
	line = append(appendMember(line, "elapsed_ms", uint64(at-t.meta.complete)/1e6), "}}\n"...)
	t.home.net.Post(func() { t.showProgress(line) })
}

// progress is how many messages have been read, and how many are to be read in all.
func (in *input) progress() (read, all uint64) {
	for _, e := range in.extents {
		read, all = read+e.next-e.first, all+e.end-e.first
	}
	all = min(all, uint64(*in.source.Limit))
	return min(read, all), all
}

// showProgress runs on the loop. A client that reads too slowly misses lines.
func (t *task) showProgress(line []byte) {
	if !t.streaming && t.watched != nil && !t.conn.gone() && !t.home.draining {
		t.streaming = true
		_, _ = t.home.stream(t.watched, false, progressSource{t}) // on a live connection it sends the head itself
	}
	if !t.streaming {
		t.conn.drowse()
	} else if s := t.conn.stream; s != nil && !s.full() {
		s.write(line)
	}
}

// finishStream sends the answer or the error as the last line.
func (t *task) finishStream(answer []byte, err error) {
	switch s := t.conn.stream; {
	case s == nil: // it has ended
	case err != nil:
		s.fail(asError(queryError(err)))
	default:
		s.write(answer[headBytesMax:])
		s.end()
	}
}

// progressSource ends a task when its stream ends.
type progressSource struct{ *task }

func (progressSource) more(*loop, *stream) {}

func (p progressSource) gone(*loop) { p.task.gone.Store(true) }

// asLine makes one line of an answer. Rows show messages as they were stored, with any line breaks between values.
func asLine(answer []byte) []byte {
	for i, c := range answer {
		if c == '\n' || c == '\r' {
			answer[i] = ' '
		}
	}
	return append(answer, '\n')
}
