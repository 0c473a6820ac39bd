package plain

import (
	"fmt"
	"strings"

	"ayder/broker/eval"
	"ayder/engine"
)

// UnmatchedHint is the warning for a pattern that matches no topic.
func UnmatchedHint(glob string) string { return eval.NoTopicWarning(glob) }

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
	return UnmatchedHint(p.Glob)
}

// hintIfReadAgain is for a dead-letter topic that the obvious pattern for its source would match too. That is the
// source's name up to its last separator that both share.
func hintIfReadAgain(topic, dead string) string {
	for end := len(topic); !engine.NamesDeadLetters(dead); {
		if end = strings.LastIndexAny(topic[:end], ".-_"); end < 0 {
			break
		}
		if prefix := topic[:end+1]; strings.HasPrefix(dead, prefix) {
			return fmt.Sprintf("readers of the pattern %s* would get the dead letters again: "+
				"end the name in .dead, or have them read %[1]s*,-%s", prefix, dead)
		}
	}
	return ""
}
