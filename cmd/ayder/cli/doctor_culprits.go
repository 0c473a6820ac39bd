package cli

import (
	"fmt"
	"strings"

	"ayder/internal/slow"
)

// findCulprits goes by the cause's entries that have ended since a time. Its worst request may have other ones.
func (c *slowCause) findCulprits(entries []slow.Entry, fromMs int64) {
	commonest := func(nameOf func(*slow.Entry) string) (found string) {
		requests := map[string]uint64{}
		for i := range entries {
			e := &entries[i]
			if name := nameOf(e); name != "" && e.Cause == c.Cause && e.AtMs+e.TotalUs/1000 >= fromMs {
				requests[name] += e.Count
				if requests[name] > requests[found] {
					found = name
				}
			}
		}
		return found
	}
	c.FilledBy = commonest(func(e *slow.Entry) string { return e.FilledBy.Topic })
	c.Follower = commonest(func(e *slow.Entry) string { return e.Follower })
}

func (c *slowCause) describeCulprits() (sentences []string) {
	var parts []string
	add := func(known bool, format string, values ...any) {
		if known {
			parts = append(parts, fmt.Sprintf(format, values...))
		}
	}
	var worst slow.Entry
	if c.Worst != nil {
		worst = *c.Worst
	}
	add(worst.Topic != "", "topic %s", worst.Topic)
	add(worst.RequestBytes > 0, "%s in", readableSize(float64(worst.RequestBytes)))
	add(worst.ResponseBytes > 0, "%s out", readableSize(float64(worst.ResponseBytes)))
	add(worst.Token != "", "token %s", worst.Token)
	add(worst.Follower != "", "waited for %s", worst.Follower)
	add(worst.FilledBy.Topic != "", "commits filled by %s", worst.FilledBy.Topic)
	if len(parts) > 0 {
		sentences = append(sentences, "The slowest: "+strings.Join(parts, ", ")+".")
	}
	if c.FilledBy != "" {
		sentences = append(sentences, "The topic whose writes filled the commits most often is "+c.FilledBy+".")
	}
	if c.Follower != "" {
		sentences = append(sentences, "The follower that was waited for most often is "+c.Follower+".")
	}
	return sentences
}
