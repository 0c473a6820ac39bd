package cli

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"ayder/internal/backoff"
)

var errInterrupted = errors.New("interrupted")

// interruptible is input that fails with errInterrupted once ctx has ended. A read from a terminal or a pipe cannot be
// cancelled, so it runs in a goroutine, with its own buffer that can be abandoned.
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
		// ^C also ends the program that writes to our pipe, and we may notice that before the signal.
		if err == io.EOF && isPipe(in.r) {
			backoff.Sleep(in.ctx, signalLag)
		}
		if in.ctx.Err() != nil {
			err = errInterrupted
		}
		return copy(p, in.buf[:n]), err
	case <-in.ctx.Done():
		return 0, errInterrupted
	}
}

func isPipe(r io.Reader) bool {
	f, ok := r.(fs.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&fs.ModeNamedPipe != 0
}

// doUninterrupted makes a call that an interrupt does not end: it stores what was read, or commits what was printed.
func (s *session) doUninterrupted(q call) ([]byte, error) {
	body, _, err := s.client.do(context.WithoutCancel(s.ctx), q)
	return body, err
}
