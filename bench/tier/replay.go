package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	replayPage = 16384 // messages, at most
	retryPause = 100 * time.Millisecond
)

var (
	errUnavailable = errors.New("503 for a page")
	replayClient   = http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 2 * replays}}
)

// replay reads a topic of one partition in binary pages, which it only counts.
type replay struct {
	addr, topic string
	next, end   uint64
	bytes       int64 // of values
}

func (r *replay) page(ctx context.Context, limit int) error {
	url := fmt.Sprintf("http://%s/broker/consume/%s/g/0?offset=%d&limit=%d", r.addr, r.topic, r.next, limit)
	q, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		return err
	}
	q.SetBasicAuth("", "dev")
	q.Header.Set("Accept", "application/vnd.ayder.page")
	a, err := replayClient.Do(q)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	if a.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(a.Body)
		if a.StatusCode == http.StatusServiceUnavailable {
			return fmt.Errorf("%w: %s", errUnavailable, text)
		}
		return fmt.Errorf("%s: %s", url, text)
	}
	var head struct{ Rows, Bytes uint32 }
	if err := binary.Read(a.Body, binary.LittleEndian, &head); err != nil {
		return err
	}
	if _, err := io.Copy(io.Discard, a.Body); err != nil {
		return err
	} else if head.Rows == 0 {
		return fmt.Errorf("%s gives an empty page", url)
	}
	r.next = (r.next + uint64(head.Rows)) % r.end
	r.bytes += int64(head.Bytes)
	return nil
}

// run goes round the topic until ctx ends, at no more than rateMB if that is not 0.
func (r *replay) run(ctx context.Context, rateMB float64, retries bool) error {
	r.bytes = 0
	for began := time.Now(); ; {
		switch err := r.page(ctx, replayPage); {
		case ctx.Err() != nil:
			return nil
		case retries && errors.Is(err, errUnavailable):
			time.Sleep(retryPause)
		case err != nil:
			return err
		case rateMB > 0:
			time.Sleep(time.Until(began.Add(time.Duration(float64(r.bytes) / rateMB * 1e3))))
		}
	}
}
