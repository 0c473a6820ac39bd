package cli

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"sync"
)

type keyedLine struct {
	number     int
	key, value []byte
}

// keyed sends lines with keys. Several are in flight at once, but those with the same key share a lane. A lane stops
// after a failure, so no key has a gap.
func (p *producer) keyed(source *lineSource) error {
	var workers sync.WaitGroup
	lanes := make([]chan keyedLine, keyWorkers)
	failures := make([]error, keyWorkers)
	for i := range lanes {
		lanes[i] = make(chan keyedLine)
		workers.Go(func() {
			for m := range lanes[i] {
				if err := p.one(m.value, strconv.Itoa(m.number), url.Values{"key": {string(m.key)}}); err != nil {
					failures[i] = fmt.Errorf("line %d of the input: %w", m.number, err)
					source.stop()
					return
				}
			}
		})
	}
	dealt, err := p.distribute(source, lanes)
	for _, lane := range lanes {
		close(lane)
	}
	workers.Wait()
	if failure := errors.Join(failures...); failure != nil {
		return fmt.Errorf("%w\nall other lines up to line %d were appended, and none after it", failure, dealt)
	}
	return p.stoppedAfter(dealt, err)
}

// distribute gives every line to the lane of its key, until the source ends or is stopped.
func (p *producer) distribute(source *lineSource, lanes []chan keyedLine) (dealt int, err error) {
	for ; ; dealt++ {
		line, ok := source.next(true)
		if !ok {
			return dealt, source.err()
		}
		key, value, ok := bytes.Cut(line, []byte(p.separator))
		if !ok {
			return dealt, p.errNoSeparator(dealt + 1)
		}
		select {
		case lanes[hash(key)%keyWorkers] <- keyedLine{dealt + 1, key, value}:
		case <-source.ctx.Done():
			return dealt, source.err()
		}
	}
}

func (p *producer) errNoSeparator(line int) error {
	return fmt.Errorf("line %d of the input has no --key-separator %q", line, p.separator)
}
