package plain

import (
	"ayder/api/wire"
	"ayder/push"
)

type pushRequest struct {
	Remote      *string  `json:"remote"`
	Path        *string  `json:"path"`
	URL         *string  `json:"url"`
	ContentType *string  `json:"content_type"`
	PassHeaders *bool    `json:"pass_headers"`
	Concurrency *int     `json:"concurrency"`
	TimeoutMs   *int     `json:"timeout_ms"`
	Rate        *float64 `json:"rate"`
	Paused      *bool    `json:"paused"`
	Rotate      bool     `json:"rotate_secret"`

	UnchangedHeaders *[]string `json:"unchanged_headers"`
}

func (q *pushRequest) edit(s *push.Settings) {
	if q.Remote != nil || q.URL != nil { // a new address replaces all of the old one
		s.Remote = ""
		s.Path = ""
		s.URL = ""
	}
	setIfGiven(&s.Remote, q.Remote)
	setIfGiven(&s.Path, q.Path)
	setIfGiven(&s.URL, q.URL)
	setIfGiven(&s.ContentType, q.ContentType)
	setIfGiven(&s.PassHeaders, q.PassHeaders)
	setIfGiven(&s.UnchangedHeaders, q.UnchangedHeaders)
	setIfGiven(&s.Concurrency, q.Concurrency)
	setIfGiven(&s.TimeoutMs, q.TimeoutMs)
	setIfGiven(&s.Rate, q.Rate)
	setIfGiven(&s.Paused, q.Paused)
}

// SetPush gives a queue group an endpoint, or changes those of its settings that the body names.
func SetPush(r *Request) (any, error) {
	var q pushRequest
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return nil, err
	}
	change := push.Change{Edit: q.edit, Rotate: q.Rotate, Resume: q.Paused != nil && !*q.Paused}
	created, err := r.Server.Push.Set(r.Call, r.Path["topic"], r.Path["group"], change)
	if err != nil {
		return nil, err
	}
	answer, err := DescribePush(r)
	return createdIf(created, answer), err
}

// DescribePush shows an endpoint's status, secret and settings.
func DescribePush(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
		push.Description
	}
	d, err := r.Server.Push.Describe(r.Server.Broker, r.Call, r.Path["topic"], r.Path["group"])
	return answer{Description: d}, err
}

// DeletePush removes an endpoint.
func DeletePush(r *Request) (any, error) {
	type answer struct {
		OK ok `json:"ok"`
	}
	return answer{}, push.Delete(r.Call, r.Path["topic"], r.Path["group"])
}
