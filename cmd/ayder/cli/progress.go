package cli

import (
	"fmt"
	"os"
	"sync"
	"time"
)

// progress counts what a long command has done and shows it on a terminal once a second.
type progress struct {
	s        *session
	verb     string
	totals   bool // are worth a line although nobody watches
	hidden   bool // until the end, because messages are printed to the same terminal
	began    time.Time
	mu       sync.Mutex // several workers count
	shown    time.Time
	messages uint64
	bytes    uint64
	repeated uint64 // messages that an earlier run has stored
	size     int64  // of the input files; 0 if it is unknown
	read     int64  // of that
	ended    bool   // the reader of the input may outlive the command
}

func (s *session) progress(verb string, totals bool) *progress {
	return &progress{s: s, verb: verb, totals: totals, began: time.Now(), shown: time.Now()}
}

// add counts messages; any goroutine may call it.
func (p *progress) add(messages, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.messages += uint64(messages)
	p.bytes += uint64(bytes)
	if p.s.Terminal && !p.s.quiet && !p.hidden && !p.ended && time.Since(p.shown) >= progressEvery {
		p.shown = time.Now()
		fmt.Fprintf(p.s.Err, "\r%s\x1b[K", p.line())
	}
}

// repeat counts messages that were already stored.
func (p *progress) repeat(messages int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.repeated += uint64(messages)
}

// expect takes the size of the input from its files, unless one of them has none.
func (p *progress) expect(files []string) {
	for _, name := range files {
		info, err := os.Stat(name)
		if err != nil || !info.Mode().IsRegular() {
			p.size = 0
			return
		}
		p.size += info.Size()
	}
}

// Write counts input that was read. It is for io.TeeReader.
func (p *progress) Write(input []byte) (int, error) {
	p.mu.Lock()
	p.read += int64(len(input))
	p.mu.Unlock()
	p.add(0, 0)
	return len(input), nil
}

// notice prints a line in place of the progress; any goroutine may call it.
func (p *progress) notice(text string) {
	if !p.s.quiet {
		p.say(text)
	}
}

// warn tells of input that may have been misread, which a quiet run must not hide either.
func (p *progress) warn(text string) { p.say("warning: " + text) }

func (p *progress) say(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ended {
		p.erase()
		fmt.Fprintln(p.s.Err, text)
	}
}

func (p *progress) erase() {
	if p.s.Terminal && !p.s.quiet {
		fmt.Fprint(p.s.Err, "\r\x1b[K")
	}
}

// end prints the totals.
func (p *progress) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
	p.erase()
	if p.totals || p.s.Terminal {
		p.s.notice("%s", p.line())
	}
}

func (p *progress) line() string {
	took, noun := time.Since(p.began), "messages"
	if p.messages == 1 {
		noun = "message"
	}
	unit := "bytes"
	if p.ended && p.s.Terminal { // Scripts parse this line, and one that is redrawn must not wrap.
		unit = "bytes before compression"
	}
	line := fmt.Sprintf("%s %d %s, %d %s in %.1f s (%.0f/s)",
		p.verb, p.messages, noun, p.bytes, unit, took.Seconds(), float64(p.messages)/max(took.Seconds(), 0.001))
	switch {
	case p.ended && p.repeated > 0:
		return fmt.Sprintf("%s; skipped %d already stored", line, p.repeated)
	case !p.ended && p.size > 0:
		return fmt.Sprintf("%d%%, %s", min(100, 100*p.read/p.size), line)
	}
	return line
}
