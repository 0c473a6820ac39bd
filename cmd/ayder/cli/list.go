package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
)

// listing is a command that prints one of the lists below /broker.
type listing struct {
	view
	key   string // the members that make an item's position, separated by spaces; empty: the list has no pages
	kind  string // if not empty, only the items of this kind are shown
	whole bool   // a single cluster sends it in one response
	table bool   // scripts get the table too, so new columns go last
	later string // columns that follow that of --all-clusters, which would otherwise move
}

type missedCluster struct {
	Cluster string `json:"cluster"`
	Reason  string `json:"reason"`
}

func (l listing) build(f *pflag.FlagSet) func(*session, []string) error {
	everywhere := f.Bool("all-clusters", false, "list those of every cluster; exit code 1 if one is unreachable")
	return func(s *session, prefix []string) (err error) {
		defer func() {
			if err == nil && !*everywhere {
				s.sayCluster(nil, "--all-clusters lists those of all")
			}
		}()
		s.tables = s.tables || (l.table && !s.json)
		query := url.Values{"prefix": prefix}
		if l.key != "" {
			query.Set("limit", strconv.Itoa(listLimit))
		}
		if *everywhere {
			if s.cluster != "" {
				return usagef("--all-clusters and --cluster are mutually exclusive")
			}
			query.Set("clusters", "all")
			l.columns += " cluster"
		}
		l.columns += " " + l.later
		if l.whole && !*everywhere {
			return s.show("/broker/"+l.list, l.view)
		}
		body, missed, err := l.allPages(s, query)
		if err == nil {
			err = s.showAnswer(body, l.view)
		}
		for _, m := range missed {
			err = errors.Join(err, fmt.Errorf("the list lacks cluster %s: %s", m.Cluster, m.Reason))
		}
		return err
	}
}

// allPages joins the pages into one answer, because scripts expect a single JSON document.
func (l listing) allPages(s *session, query url.Values) ([]byte, []missedCluster, error) {
	var page object
	all, missed := []json.RawMessage{}, []missedCluster{}
	for more := true; more; {
		var items []json.RawMessage
		var missing []missedCluster
		clear(page)
		if err := s.client.fetch(s.ctx, getCall("/broker/"+l.list, query), &page); err != nil {
			return nil, nil, err
		}
		if err := decode(page[l.list], &items); err != nil {
			return nil, nil, err
		}
		_ = decode(page["unreachable"], &missing) // Only a merged list has it.
		for _, m := range missing {
			if !slices.ContainsFunc(missed, func(known missedCluster) bool { return known.Cluster == m.Cluster }) {
				missed = append(missed, m)
			}
		}
		after := cell(page["next_after"])
		if after == "" && cell(page["truncated"]) == "true" && len(items) > 0 {
			after = l.position(items[len(items)-1])
		}
		items = slices.DeleteFunc(items, l.ofOtherKind)
		all, more = append(all, items...), after != ""
		query.Set("after", after)
	}
	joined, err := json.Marshal(all)
	body := fmt.Appendf(nil, `{"ok":true,%q:%s,"count":%d,"truncated":false`, l.list, joined, len(all))
	if page["role"] != nil {
		body = fmt.Appendf(body, `,"role":%s`, page["role"])
	}
	if query.Has("clusters") {
		text, _ := json.Marshal(missed) // This type cannot fail.
		body = fmt.Appendf(body, `,"unreachable":%s`, text)
	}
	return append(body, '}'), missed, err
}

func (l listing) ofOtherKind(item json.RawMessage) bool {
	var members object
	return l.kind != "" && decode(item, &members) == nil && cell(members["kind"]) != l.kind
}

func (l listing) position(item json.RawMessage) string {
	var members object
	_ = decode(item, &members) // Every list is one of objects.
	parts := strings.Fields(l.key)
	for i, name := range parts {
		parts[i] = cell(members[name])
	}
	return strings.Join(parts, "/")
}
