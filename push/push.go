// Package push makes the server the worker of a queue group: it posts each job to an endpoint, signed as Standard
// Webhooks specifies. Leases, backoff, order and dead letters are the group's own.
//
// An endpoint is a definition in the broker (endpoint.go). The leader runs a sender for it (sender.go), whose gate
// decides how many jobs may be on their way (gate.go). Each needs one of the places that all endpoints share
// (places.go), and is watched while it has it (flight.go). A job becomes a request in headers.go and request.go.
package push

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"

	"ayder/broker"
	"ayder/internal/clock"
	"ayder/internal/metrics"
	"ayder/internal/remote"
	"ayder/internal/textfile"
)

// Kind is that of the definitions, whose names are "topic/group".
const Kind = broker.PushKind

const (
	// RequestsMax is how many requests a large server has open, for all endpoints together.
	RequestsMax = remote.ConnsMax

	// requestBytes is the least memory that a request takes, so that one limit bounds both bytes and connections.
	requestBytes = 64 << 10
)

// Options are the operator's settings.
type Options struct {
	Remotes  *remote.File
	Public   bool           // an endpoint may have a URL of its own
	Files    textfile.Files // have KeyFile
	KeyFile  string         // empty: there is no key, and so no push
	Requests int            // this node's share of RequestsMax
	Clock    clock.Clock
}

// Service is what the endpoints of a node share. Any goroutine may use it.
type Service struct {
	options  Options
	public   *remote.Transport
	places   places
	key      atomic.Pointer[key] // replaced by Reload; nil without a file
	senders  sync.Map            // the set of running *sender
	draining atomic.Bool         // set once; a sender reads it after it has joined senders
	counters metrics.Push
}

// New reads the signing key.
func New(o Options) (*Service, error) {
	s := &Service{options: o, public: remote.Public(), places: newPlaces(o.Requests)}
	if o.KeyFile == "" {
		return s, nil
	}
	return s, s.Reload()
}

// Reload reads the signing key again, and has every endpoint check it and its remote.
func (s *Service) Reload() error {
	k, err := readKey(s.options.Files, s.options.KeyFile)
	if err == nil {
		s.key.Store(&k)
	}
	s.wakeSenders()
	return err
}

func (s *Service) wakeSenders() {
	for running := range s.senders.Range {
		running.(*sender).worker.Wake()
	}
}

// Drain stops all endpoints on this node for good, and waits until their jobs have their verdicts. Otherwise
// those would wait for their leases after a shutdown, and be sent twice.
func (s *Service) Drain(ctx context.Context) error {
	s.draining.Store(true)
	s.wakeSenders()
	for running := range s.senders.Range {
		select {
		case <-running.(*sender).ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Counters are those of all endpoints together.
func (s *Service) Counters() *metrics.Push { return &s.counters }

// target is where an endpoint's requests go on this node.
type target struct {
	transport http.RoundTripper
	url       *url.URL
}

// target's errors begin with the field that is at fault.
func (s *Service) target(e *Settings) (t target, err error) {
	switch {
	case e.URL == "":
		if t.url, err = remote.ParsePath(e.Path); err != nil {
			return t, fmt.Errorf("path %w", err)
		}
		t.transport, err = s.options.Remotes.Find(e.Remote)
		return t, err
	case !s.options.Public:
		return t, errors.New("url needs --push-public, which this node lacks; name a remote of --remotes-file instead")
	}
	if t.url, err = remote.ParsePublic(e.URL); err != nil {
		return t, fmt.Errorf("url: %w", err)
	}
	return target{s.public, t.url}, nil
}
