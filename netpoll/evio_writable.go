package netpoll

import (
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// writePoll uses one goroutine to wait for any number of full sockets to become writable. Closing a socket removes it.
type writePoll struct {
	fd   int      // epoll or kqueue
	stop *os.File // the writing end of a pipe: closing it ends the goroutine
	done chan struct{}
}

// newWritePoll starts the goroutine, which calls ready with the descriptors that are writable.
func newWritePoll(ready func(fds []int)) (*writePoll, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("netpoll: poll for slow readers: %w", err)
	}
	p, stopped := &writePoll{stop: w, done: make(chan struct{})}, int(r.Fd())
	if err := p.open(stopped); err != nil {
		_, _ = r.Close(), w.Close()
		return nil, fmt.Errorf("netpoll: poll for slow readers: %w", err)
	}
	go func() {
		defer close(p.done)
		defer r.Close()
		p.run(stopped, ready)
	}()
	return p, nil
}

func (p *writePoll) run(stopped int, ready func(fds []int)) {
	for {
		switch fds, err := p.wait(); {
		case err == unix.EINTR:
		case err != nil:
			panic("bug: the poll for slow readers failed: " + err.Error())
		case slices.Contains(fds, stopped):
			return
		default:
			ready(fds)
		}
	}
}

func (p *writePoll) close() {
	_ = p.stop.Close()
	<-p.done
	_ = unix.Close(p.fd)
}
