package plain

import (
	"ayder/broker/eval"
	"ayder/engine"
)

// hintIfUnmatched is empty if p is nil or matches some topic. Matching none is no error, since topics may come later.
func (r *Request) hintIfUnmatched(p *engine.Pattern) string {
	if p == nil {
		return ""
	}
	for t := range r.Server.Broker.Engine().AllTopics() {
		if p.Matches(t.Name()) {
			return ""
		}
	}
	return eval.NoTopicWarning(p.Glob)
}
