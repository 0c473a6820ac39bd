package main

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// stream requests a streaming response on a separate connection, and passes every line to a function until that
// function is done.
func (c *client) stream(q request, each func(line string) (done bool, err error)) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	silence := time.AfterFunc(answerWait, cancel)
	defer silence.Stop()
	r, err := http.NewRequestWithContext(ctx, q.method, "http://"+c.addr()+q.target, nil)
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", "Bearer dev")
	for line := range strings.Lines(q.header) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		r.Header.Set(name, value)
	}
	r.Close = true
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode == http.StatusServiceUnavailable {
		return nil
	}
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%v, with %q: %s", q, q.header, answer.Status)
	}
	lines := bufio.NewReader(answer.Body)
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return fmt.Errorf("%v, with %q: the stream has ended: %w", q, q.header, err)
		}
		silence.Reset(answerWait)
		if done, err := each(strings.TrimSpace(line)); done || err != nil {
			if err != nil {
				err = fmt.Errorf("%v, with %q: %w", q, q.header, err)
			}
			return err
		}
	}
}
