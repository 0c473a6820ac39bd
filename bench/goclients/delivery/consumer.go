package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"time"
)

// A consumer calls joined once when a probe has come, and returns when each message of its turn came.
type consumer func(ctx context.Context, joined func()) ([]time.Duration, error)

// consume fails unless every message comes exactly once.
func (t turn) consume(ctx context.Context, s system, joined func()) ([]time.Duration, error) {
	ctx, stop := t.withDeadline(ctx)
	defer stop()
	joined = sync.OnceFunc(joined)
	delivered := make([]time.Duration, t.count())
	missing := len(delivered)
	var repeated error
	err := s.consume(ctx, func(value []byte) {
		switch number, ours := t.numberOf(value); {
		case !ours:
		case number == probe:
			joined()
		case delivered[number] != 0:
			repeated = fmt.Errorf("message %d came twice", number)
		default:
			delivered[number] = now()
			missing--
			if missing == 0 {
				stop()
			}
		}
	})
	if missing > 0 {
		return nil, errors.Join(fmt.Errorf("%d of %d messages were not delivered", missing, len(delivered)), err)
	}
	return delivered, repeated
}

// consumeAsChild prints an empty line when it has joined, and in the end the times.
func (t turn) consumeAsChild(s system) error {
	delivered, err := t.consume(context.Background(), s, func() { fmt.Println() })
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(delivered)
}

// consumeInChild starts this program again as the consumer. In one process, the producer's goroutine would often wait
// for the consumer's or the other way round, and that is more than the fastest servers differ by.
func (t turn) consumeInChild(ctx context.Context, joined func()) (delivered []time.Duration, err error) {
	child := exec.CommandContext(ctx, os.Args[0], append(os.Args[1:], "-consume", fmt.Sprint(t.id))...)
	child.Stderr = os.Stderr
	pipe, err := child.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := child.Start(); err != nil {
		return nil, err
	}
	output := bufio.NewReader(pipe)
	if _, err = output.ReadByte(); err == nil {
		joined()
		err = json.NewDecoder(output).Decode(&delivered)
	}
	return delivered, errors.Join(err, child.Wait())
}
