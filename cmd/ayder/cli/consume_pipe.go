package cli

import (
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// errOutputClosed ends a reader because the program that read the output has gone, as head does.
var errOutputClosed = errors.New("the output is closed")

// delaySIGPIPE lets read finish its commits when the output is closed. After that, SIGPIPE ends the process as it would
// have at once, because scripts know that exit status.
func (c *consumer) delaySIGPIPE(read func() error) error {
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGPIPE)
	err := read()
	signal.Stop(caught)
	if errors.Is(err, errOutputClosed) {
		// Go ignores a SIGPIPE that is sent, and dies only of one that a write to the standard output causes.
		_, _ = io.WriteString(c.s.Out, "\n")
	}
	return err
}
