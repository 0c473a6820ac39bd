package push

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
	"ayder/internal/remote"
)

const (
	concurrencyMax   = remote.IdleConnsMax
	timeoutMsMax     = 15 * 60_000
	rateMin, rateMax = 0.001, 1_000_000 // requests a second
	textBytesMax     = 2048             // of a path, a URL or a content type
)

// Settings say where and how an endpoint's jobs are posted.
type Settings struct {
	Remote      string  `json:"remote,omitempty"`
	Path        string  `json:"path,omitempty"`
	URL         string  `json:"url,omitempty"`
	ContentType string  `json:"content_type,omitempty"` // empty: it depends on the value
	PassHeaders bool    `json:"pass_headers,omitempty"` // see httpHeaderOf
	Concurrency int     `json:"concurrency"`
	TimeoutMs   int     `json:"timeout_ms"`
	Rate        float64 `json:"rate"` // requests a second; 0: no limit
	Paused      bool    `json:"paused"`

	// UnchangedHeaders names the headers of a message that are sent without the prefix.
	UnchangedHeaders []string `json:"unchanged_headers,omitempty"`
}

func (e *Settings) check() error {
	switch {
	case (e.Remote == "") == (e.URL == ""):
		return errors.New("give either remote or url")
	case e.URL != "" && e.Path != "":
		return errors.New("path goes with remote, not with url")
	case max(len(e.Path), len(e.URL), len(e.ContentType)) > textBytesMax:
		return fmt.Errorf("path, url and content_type may each have %d bytes", textBytesMax)
	case !isMediaType(cmp.Or(e.ContentType, jsonType)):
		return errors.New("content_type must be a media type, such as application/json")
	case e.Concurrency < 1 || e.Concurrency > concurrencyMax:
		return fmt.Errorf("concurrency must be from 1 to %d", concurrencyMax)
	case e.TimeoutMs < 1 || e.TimeoutMs > timeoutMsMax:
		return fmt.Errorf("timeout_ms must be from 1 to %d", timeoutMsMax)
	case e.Rate != 0 && (e.Rate < rateMin || e.Rate > rateMax):
		return fmt.Errorf("rate must be from %v to %d a second, or 0 for no limit", rateMin, rateMax)
	}
	return checkUnchanged(e.UnchangedHeaders)
}

// endpoint is the body of a definition.
type endpoint struct {
	Settings
	signing
	idOrigin
	Queue uint64 `json:"queue"`          // the group's id: a later group of the same name does not inherit the endpoint
	Gone  bool   `json:"gone,omitempty"` // the group was paused for a 410, and has not been resumed

	Creator broker.Creator `json:"creator,omitzero"`
}

func (e *endpoint) definition(topic string) (*engine.Definition, error) {
	body, err := json.Marshal(e)
	return &engine.Definition{Topic: topic, Paused: e.Paused, Body: body}, err
}

// endpointOf returns nil unless d is the endpoint of the group with that id.
func endpointOf(d *engine.Definition, queue uint64) *endpoint {
	var e endpoint
	if d == nil || json.Unmarshal(d.Body, &e) != nil || e.Queue != queue {
		return nil
	}
	e.Paused = d.Paused
	return &e
}

// Change is a request to create or change an endpoint.
type Change struct {
	Edit   func(*Settings) // is given the old settings or the defaults, several times
	Rotate bool            // make a new secret
	Resume bool            // end a pause of the group
}

// apply returns what a change makes of e, which may be nil, or why that could not work on this node.
func (s *Service) apply(c *broker.Call, e *endpoint, change Change) (*endpoint, error) {
	e = cmp.Or(e, &endpoint{Settings: Settings{Concurrency: 8, TimeoutMs: 15_000}})
	paused := e.Settings
	paused.Paused = true
	change.Edit(&e.Settings)
	if err := c.CheckName("remote", []byte(e.Remote)); err != nil && e.Remote != "" {
		return nil, err
	}
	if exists := e.Salts != nil; exists && reflect.DeepEqual(e.Settings, paused) && !change.Rotate {
		return e, nil // one that cannot work can still be paused, which ends its alert
	}
	if k := s.key.Load(); k != nil && (change.Rotate || e.Salts == nil) {
		e.rotate(*k, s.options.Clock.Now())
	}
	_, unreachable := s.target(&e.Settings)
	_, unsigned := s.secrets(&e.signing)
	if err := cmp.Or(e.check(), unreachable, unsigned); err != nil {
		return nil, problem.BadDefinition.With("%v", err)
	}
	return e, nil
}

// Set creates or changes the endpoint of a queue group. A missing group is created, with retries for about three days.
func (s *Service) Set(c *broker.Call, topic, group string, change Change) (created bool, err error) {
	id, settings, err := c.FindQueue(topic, group)
	if errors.Is(err, problem.UnknownQueue) {
		id, err = s.createGroup(c, topic, group, change)
	}
	if err != nil {
		return false, err
	}
	name, origin := topic+"/"+group, ""
	if endpointOf(c.Engine.Definitions().Find(Kind, name), id) == nil {
		if origin, err = c.Site(); err != nil {
			return false, err
		}
	}
	_, _, err = c.Define(Kind, name, func(old *engine.Definition) (*engine.Definition, error) {
		was := endpointOf(old, id)
		e, err := s.apply(c, was, change)
		if err != nil {
			return nil, err
		}
		e.Queue, created = id, was == nil
		e.Creator = c.Creator()
		if created {
			e.Origin = origin
		}
		return e.definition(topic)
	})
	if err == nil && change.Resume && settings.Paused {
		_, _, err = c.ConfigureQueue(topic, group, false, func(q *engine.QueueSettings) { q.Paused = false })
	}
	return created, err
}

func (s *Service) createGroup(c *broker.Call, topic, group string, change Change) (id uint64, err error) {
	if _, err := s.apply(c, nil, change); err != nil { // bad settings must leave no group behind
		return 0, err
	}
	if err := c.MayAddRunner(); err != nil {
		return 0, err
	}
	_, _, err = c.ConfigureQueue(topic, group, false, func(q *engine.QueueSettings) {
		q.MaxAttempts = 80
		q.BackoffMs = 5000
		q.BackoffMaxMs = 3_600_000
	})
	if err == nil {
		id, _, err = c.FindQueue(topic, group)
	}
	return id, err
}

// Description is an endpoint as its administrator sees it.
type Description struct {
	broker.RunnerStatus
	Secret string `json:"secret,omitempty"` // empty if this node has another key
	Settings
}

// Describe describes the endpoint of a queue group, on the leader.
func (s *Service) Describe(b *broker.Broker, c *broker.Call, topic, group string) (Description, error) {
	id, settings, err := c.FindQueue(topic, group)
	definition := b.Engine().Definitions().Find(Kind, topic+"/"+group)
	e := endpointOf(definition, id)
	if e == nil {
		return Description{}, cmp.Or[error](err, problem.UnknownPush)
	}
	d := Description{RunnerStatus: b.RunnerStatus(definition), Settings: e.Settings}
	switch shown := d.State == broker.RunnerPaused; { // the sender may not have noticed a change of the group yet
	case settings.Paused && !shown:
		d.State, d.Reason = broker.RunnerPaused, groupPaused
	case shown && !settings.Paused && !e.Paused:
		d.State, d.Reason = broker.RunnerRunning, ""
	}
	if secrets, err := s.secrets(&e.signing); err == nil {
		d.Secret = "whsec_" + base64.StdEncoding.EncodeToString(secrets[0])
	}
	return d, nil
}

// Delete removes the endpoint of a queue group. The group and its jobs stay.
func Delete(c *broker.Call, topic, group string) error {
	_, _, err := c.Define(Kind, topic+"/"+group, func(old *engine.Definition) (*engine.Definition, error) {
		if old == nil {
			return nil, problem.UnknownPush
		}
		return nil, nil
	})
	return err
}
