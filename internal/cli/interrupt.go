package cli

import (
	"context"
	"errors"
	"io"
)

var errInterrupted = errors.New("interrupted")

// interruptible is input that fails with errInterrupted once ctx has ended. A read from a terminal
// or a pipe cannot be cancelled, so it runs in a goroutine, with a buffer that can be left to it.
type interruptible struct {
	ctx context.Context
	r   io.Reader
	buf []byte
}

func newInterruptible(ctx context.Context, r io.Reader) io.Reader {
	return &interruptible{ctx, r, make([]byte, 64<<10)}
}

func (in *interruptible) Read(p []byte) (int, error) {
	if in.ctx.Err() != nil {
		return 0, errInterrupted
	}
	var n int
	done := make(chan error, 1)
	go func() {
		var err error
		n, err = in.r.Read(in.buf[:min(len(p), len(in.buf))])
		done <- err
	}()
	select {
	case err := <-done:
		if in.ctx.Err() != nil { // ^C also ends the program that writes to us: that is not the end of its data
			err = errInterrupted
		}
		return copy(p, in.buf[:n]), err
	case <-in.ctx.Done():
		return 0, errInterrupted
	}
}

// finish makes a call that an interrupt does not end: it stores what was read, or commits what was printed.
func (s *session) finish(q call) ([]byte, error) {
	body, _, err := s.client.do(context.WithoutCancel(s.ctx), q)
	return body, err
}
