package link

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ayder/broker"
)

// The lasting warnings tell of what may have gone wrong once, and cannot be checked afterwards. They are stored with
// the link, each at most once, until a resume dismisses them.
const (
	// A link knows a message only by its place in the source. One that a restore takes back, and that is then written
	// again, has another place.
	warnWentBack = "the source was restored, cloned or made anew, and the destination keeps what the former one had. " +
		"Any of those messages that the source gets again, as from another link or a producer that repeats them, " +
		"arrive twice"
	warnForkDeleted = "the source was restored or cloned, and some partitions no longer reach back to that. If they " +
		"have deleted newer messages too, lost does not count all of those"
	warnNameReused = "the destination has messages that a link of this name has copied from another server. If the " +
		"source is a backup of that one, what both have arrives a second time"
	warnForgotten = "the destination is older than the restores of the source that the link remembers, so it may " +
		"lack messages, which lost does not count. A link of another name copies everything"

	howToDismiss = ". A resume clears this" // the console looks for this
)

// withWarnings returns b with more lasting warnings. One that it has already keeps its time.
func (l *link) withWarnings(b body, warnings ...string) body {
	for _, w := range warnings {
		if !strings.Contains(b.LastingWarning, w) {
			dated := fmt.Sprintf("%s (since %s)", w, l.service.Clock.Now().UTC().Format(time.RFC3339))
			b.LastingWarning = joinWarnings(strings.TrimSuffix(b.LastingWarning, howToDismiss), dated) + howToDismiss
		}
	}
	return b
}

// redefineWithWarnings stores b and the warnings in one write, so that no message passes before they are safe.
func (r *runner) redefineWithWarnings(b body, warnings ...string) error {
	err := r.redefine(r.Call, r.withWarnings(b, warnings...))
	if err == nil {
		logWarning(r.Call, r.name(), joinWarnings(warnings...))
	}
	return err
}

func logWarning(c *broker.Call, name, warning string) {
	if warning != "" {
		c.Broker().Options().Logger.Warn("a link has a warning", "name", name, "warning", warning)
	}
}

func joinWarnings(warnings ...string) string {
	return strings.Join(slices.DeleteFunc(warnings, func(w string) bool { return w == "" }), ". Also, ")
}
