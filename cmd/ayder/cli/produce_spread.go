package cli

import (
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"

	ayder "ayder/client"
)

// spreader sends each batch of a Producer to the partition that has had the fewest bytes. The server would place a few
// large batches at random, and a Producer for each partition would have to wait for the one before it.
//
// It is a transport, because a Producer takes only one partition for all batches. That one is where it begins.
type spreader struct {
	api  *ayder.Client
	next http.RoundTripper

	mu     sync.Mutex
	bytes  []int64              // by partition
	placed map[string]placement // the last batch of each session
}

type placement struct {
	key       string
	partition int
}

// library returns a client like c that spreads over so many partitions. No batch may be under way.
func (s *spreader) library(c *client, partitions int) (_ *ayder.Client, err error) {
	if len(s.bytes) != partitions {
		s.bytes, s.placed = make([]int64, partitions), map[string]placement{}
	}
	if s.api == nil {
		s.next = &http.Transport{
			DialContext: (&net.Dialer{Timeout: requestTimeout}).DialContext, TLSClientConfig: c.options.TLS,
			TLSHandshakeTimeout: requestTimeout, MaxIdleConnsPerHost: spreadConnsMax, IdleConnTimeout: spreadConnIdle,
		}
		own := &client{servers: c.servers, options: c.options, retry: c.retry}
		own.options.Transport = s
		s.api, err = own.library()
	}
	return s.api, err
}

// RoundTrip implements http.RoundTripper.
func (s *spreader) RoundTrip(r *http.Request) (*http.Response, error) {
	query := r.URL.Query()
	if first, err := strconv.Atoi(query.Get("partition")); err == nil {
		query.Set("partition", strconv.Itoa(s.place(query.Get("idempotency_key"), r.ContentLength, first)))
		r = r.Clone(r.Context())
		r.URL.RawQuery = query.Encode()
	}
	return s.next.RoundTrip(r)
}

// place gives a retry the partition of its first attempt, because no other knows its idempotency key.
func (s *spreader) place(key string, bytes int64, first int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	session, _, _ := strings.Cut(key, ".")
	if last := s.placed[session]; key != "" && last.key == key {
		return last.partition
	}
	least := first
	for i := range s.bytes {
		if n := (first + i) % len(s.bytes); s.bytes[n] < s.bytes[least] {
			least = n
		}
	}
	s.bytes[least] += bytes
	s.placed[session] = placement{key, least}
	return least
}
