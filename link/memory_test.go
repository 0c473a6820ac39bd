package link

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const largeMessageBytes = 1 << 20

// manyLinks is the service of a small node that has so many links that a page's share is the least.
func manyLinks() *Service {
	s := New(Options{Memory: 128 << 20, MessageBytes: largeMessageBytes})
	for i := range 100 {
		s.links[string(rune(i))] = nil
	}
	return s
}

// largeSource is an end whose next message is large.
type largeSource struct{ end }

func (largeSource) Read(context.Context, Query, time.Duration) (*Page, error) {
	return &Page{records: make([]byte, largeMessageBytes)}, nil
}

func TestLargePagesTakeTurns(t *testing.T) {
	pull := func(length int64) func(*Service, Query) ([]byte, error) {
		return func(s *Service, q Query) ([]byte, error) {
			body := io.NopCloser(bytes.NewReader(make([]byte, largeMessageBytes)))
			from := &remoteEnd{service: s, memory: q.memory}
			return from.readAnswer(context.Background(), &http.Response{Body: body, ContentLength: length})
		}
	}
	for name, read := range map[string]func(*Service, Query) ([]byte, error){
		"pull":                  pull(largeMessageBytes),
		"pull without a length": pull(-1),
		"push": func(s *Service, q Query) ([]byte, error) {
			r := &runner{link: &link{service: s}, from: largeSource{}}
			r.Push = "topic"
			pg, _, err := r.read(context.Background(), q, 0)
			return pg.records, err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, written := manyLinks(), make(chan struct{})
			var held atomic.Int64
			var links sync.WaitGroup
			start := func(remote string) {
				links.Go(func() {
					q := Query{memory: s.large.Claim(remote)}
					defer q.memory.Release()
					page, err := read(s, q)
					if err != nil || len(page) != largeMessageBytes {
						t.Errorf("%s: %d bytes, %v", name, len(page), err)
					}
					held.Add(int64(len(page)))
					<-written
				})
			}
			for range 10 {
				start("hangs")
			}
			synctest.Wait()
			before, limit := held.Load(), int64(s.large.Stats().Limit)
			start("other")
			synctest.Wait()
			if before == 0 || held.Load() == before || held.Load() > limit {
				t.Errorf("%s: one remote's links hold %d bytes, and with another's %d of %d",
					name, before, held.Load(), limit)
			}
			close(written)
			links.Wait()
		})
	}
}
