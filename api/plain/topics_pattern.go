package plain

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/broker/problem"
	"ayder/engine"
)

// previewTopicsMax is how many topics a preview shows, and so how many its confirmation deletes.
const previewTopicsMax = 10_000

type doomedTopic struct {
	Topic    string `json:"topic"`
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
}

// PreviewDeletion shows the topics that match a pattern, with the confirmation that deletes them.
func PreviewDeletion(r *Request) (any, error) {
	type answer struct {
		OK        ok            `json:"ok"`
		Pattern   string        `json:"pattern"`
		Topics    []doomedTopic `json:"topics"`
		Truncated bool          `json:"truncated"`
		Confirm   string        `json:"confirm,omitempty"`
		Warning   string        `json:"warning,omitempty"`
	}
	p, topics, err := r.matching(r.Query["pattern"])
	if err != nil {
		return nil, err
	}
	shown := topics[:min(len(topics), previewTopicsMax)]
	a := answer{Pattern: p.Glob, Topics: r.doomed(shown), Truncated: len(shown) < len(topics)}
	if len(shown) == 0 {
		a.Warning = UnmatchedHint(p.Glob)
	} else {
		a.Confirm = r.confirmation(p, shown[len(shown)-1])
	}
	return a, nil
}

// DeleteTopics deletes the topics that a preview has shown.
func DeleteTopics(r *Request) (any, error) {
	var q struct {
		Pattern string `json:"pattern"`
		Confirm string `json:"confirm"`
	}
	type answer struct {
		OK      ok            `json:"ok"`
		Pattern string        `json:"pattern"`
		Topics  []doomedTopic `json:"topics"`
	}
	if err := wire.DecodeCommand(r.Body, &q); err != nil {
		return nil, err
	}
	p, topics, err := r.matching(q.Pattern)
	if err != nil {
		return nil, err
	}
	last, err := r.lastShown(p, q.Confirm)
	if err != nil {
		return nil, err
	}
	topics = slices.DeleteFunc(topics, func(t *engine.Topic) bool { return t.ID() > last })
	a := answer{Pattern: p.Glob, Topics: r.doomed(topics)}
	for some := range slices.Chunk(topics, broker.DeleteTopicsMax) {
		if err := r.Call.DeleteTopics(some); err != nil {
			return nil, err
		}
	}
	return a, nil
}

func (r *Request) doomed(topics []*engine.Topic) []doomedTopic {
	list := make([]doomedTopic, len(topics))
	for i, t := range topics {
		sum := summarizeTopic(t)
		list[i] = doomedTopic{t.Name(), sum.Messages, sum.Bytes}
		r.pace.Step()
	}
	return list
}

// matching returns the topics of a pattern, oldest first.
func (r *Request) matching(glob string) (p *engine.Pattern, topics []*engine.Topic, err error) {
	if p, err = r.Pattern(glob); err != nil {
		return nil, nil, err
	}
	if err := r.Confirm(); err != nil {
		return nil, nil, err
	}
	for t := range r.Server.Broker.Engine().AllTopics() {
		if p.Matches(t.Name()) {
			topics = append(topics, t)
		}
		r.pace.Step()
	}
	return p, topics, nil
}

// confirmation is ID-DIGEST.HISTORY, of the newest topic that is shown. Ids only rise and names never change. So with
// the same pattern, rights and history, every topic that matches up to that id was shown, and the server keeps nothing.
func (r *Request) confirmation(p *engine.Pattern, last *engine.Topic) string {
	history := r.Server.Broker.HistoryAt(last.Created()).AppendSuffix(nil)
	return fmt.Sprintf("%d-%s%s", last.ID(), digestOf(p, uint64(last.ID()), history), history)
}

// digestOf guards against mistakes. It is no secret, since the token may delete each of the topics anyway.
func digestOf(p *engine.Pattern, last uint64, history []byte) string {
	sum := sha256.Sum256(fmt.Append(nil, *p, last, history))
	return fmt.Sprintf("%x", sum[:8])
}

// lastShown checks a confirmation, and returns its id.
func (r *Request) lastShown(p *engine.Pattern, confirmation string) (uint32, error) {
	errOther := problem.BadJSON.With("confirm is not from a preview of this pattern with the same rights on this " +
		"server, or the server was restored since; nothing was deleted, so ask for a preview with GET")
	start, history, valid := broker.CutHistory([]byte(confirmation))
	id, digest, _ := strings.Cut(string(start), "-")
	last, err := strconv.ParseUint(id, 10, 32)
	if err != nil || !valid || digest != digestOf(p, last, []byte(confirmation[len(start):])) {
		return 0, errOther
	}
	fork, err := r.Server.Broker.FindFork(&r.Call.Request, history)
	if err == nil && fork != nil {
		err = errOther
	}
	return uint32(last), err
}
