package plain

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"ayder/api/proxy"
	"ayder/api/routing"
	"ayder/api/wire"
	"ayder/httpparse"
	"ayder/internal/budget"
)

const (
	spanningPageMax = 1000
	spanningTimeout = 5 * time.Second // for another cluster's part
)

// List is GET /broker/NAME, whose answer has the items in the field NAME.
type List struct {
	Name  string
	Keys  []string // the fields that name an item; joined by a slash, they are what the parameter after takes
	Paged bool     // it takes a limit
	Local Handler
}

// part is one cluster's page of a list.
type part struct {
	Cluster string `json:"cluster"`
	Reason  string `json:"reason"` // why there is none

	items []listItem
	end   struct {
		pageEnd
		Next *string `json:"next_after"`
	}
}

type listItem struct {
	name   string
	figure uint64 // that the list is sorted by
	text   json.RawMessage
}

// Serve is the list's Handler. With clusters=all it merges the same page of every cluster.
func (l List) Serve(r *Request) (any, error) {
	switch {
	case r.Query["clusters"] == "" || r.Server.Router == nil:
		return l.Local(r)
	case r.Query["offset"] != "":
		return nil, wire.ErrBadParameter.With("offset does not work with clusters=all; page with after")
	case r.Authorization == nil:
		return nil, wire.ErrBadParameter.With("clusters=all needs a token, because a ticket covers only its own URL")
	case l.Paged:
		r.Query["limit"] = strconv.Itoa(min(r.number("limit", spanningPageMax), spanningPageMax))
	}
	value, err := l.Local(r) // first, because it refuses what is wrong with the request
	if err != nil {
		return nil, err
	}
	own, err := encode(value)
	if err != nil {
		return nil, err
	}
	v := r.Server.Router.View()
	parts, asked := make([]part, len(v.Clusters)), sync.WaitGroup{}
	for i, c := range v.Sorted() {
		claim := r.Server.Broker.ClaimMemory(r.Scope)
		defer claim.Release()
		asked.Go(func() {
			body, err := own.Body, error(nil)
			parts[i].Cluster = c.Name
			if c.Name != v.Self {
				body, err = l.fetch(r, c, v.Hash, claim)
			}
			if err != nil {
				parts[i].Reason = wire.From(err).Message
			} else if err := l.read(r, &parts[i], body); err != nil {
				parts[i] = part{Cluster: c.Name, Reason: err.Error()}
			}
		})
	}
	r.YieldTurn(asked.Wait)
	return l.merge(r, parts), nil
}

// fetch asks another cluster, with the client's token.
func (l List) fetch(r *Request, c *routing.Cluster, hash string, claim *budget.Claim) ([]byte, error) {
	to, err := c.Leader(r.Secure)
	if err != nil {
		return nil, err
	}
	query := url.Values{}
	for name, value := range r.Query {
		query.Set(name, value)
	}
	query.Del("clusters")
	request := proxy.NewRequest(&httpparse.Request{
		MethodText: []byte("GET"), Target: []byte("/broker/" + l.Name + "?" + query.Encode()),
		Fields: []httpparse.Field{{Name: []byte("Authorization"), Value: r.Authorization}},
	}, to, nil, false, proxy.Client{Routed: routing.Mark(c.Name, hash)})
	request.AwaitMemory = func(size int) error {
		if !claim.Reserve(size, nil) { // it must not wait while its other parts hold memory
			return proxy.ErrFull
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), spanningTimeout)
	defer cancel()
	a, err := c.Do(ctx, request, r.Scope, false, nil)
	if err != nil {
		return nil, err
	}
	return a.Body, nil
}

// read fills p from its cluster's answer.
func (l List) read(r *Request, p *part, body []byte) error {
	var answer map[string]json.RawMessage
	var texts []json.RawMessage
	if json.Unmarshal(body, &answer) != nil || json.Unmarshal(answer[l.Name], &texts) != nil {
		return errors.New(cmp.Or(textOf(answer["message"]), "the answer is not a list"))
	}
	for _, text := range texts {
		var fields map[string]json.RawMessage
		if json.Unmarshal(text, &fields) != nil || len(fields) == 0 {
			return errors.New("the answer is not a list")
		}
		var names []string
		for _, key := range l.Keys {
			names = append(names, textOf(fields[key]))
		}
		figure, _ := strconv.ParseUint(string(fields[strings.TrimPrefix(r.Query["sort"], "-")]), 10, 64)
		text = fmt.Appendf(nil, `{"cluster":%q,%s`, p.Cluster, text[1:])
		p.items = append(p.items, listItem{strings.Join(names, "/"), figure, text})
	}
	return json.Unmarshal(body, &p.end)
}

func textOf(field json.RawMessage) (text string) {
	_ = json.Unmarshal(field, &text) // anything else has no text
	return text
}

// merge makes one page of the parts. The same name may occur in several clusters. A page never ends between those,
// because the next begins after that name.
func (l List) merge(r *Request, parts []part) any {
	var items []listItem
	var next *string // a list of streams may end before its limit
	unreachable := []part{}
	total := 0
	more := false
	a := map[string]any{"ok": true}
	for _, p := range parts {
		items = append(items, p.items...)
		more = more || p.end.Truncated
		if p.Reason != "" {
			unreachable = append(unreachable, p)
		}
		if p.end.Total != nil {
			total += *p.end.Total
			a["total"] = total
		}
		if p.end.Next != nil && (next == nil || *p.end.Next < *next) {
			next = p.end.Next
		}
	}
	sortItems(items, r.Query["sort"])
	page, limit := []json.RawMessage{}, r.number("limit", len(items))
	for i, item := range items {
		if next != nil && item.name > *next {
			break
		}
		if i >= limit && item.name != items[i-1].name {
			next, more = &items[i-1].name, true
			break
		}
		page = append(page, item.text)
	}
	a[l.Name] = page
	a["unreachable"] = unreachable
	if l.Name == "streams" {
		a["next_after"] = next
		return a
	}
	a["count"] = len(page)
	if l.Paged {
		a["truncated"] = more
	}
	return a
}

// sortItems keeps the order of a listing.
func sortItems(items []listItem, by string) {
	slices.SortStableFunc(items, func(a, b listItem) int {
		if by == "-name" {
			a, b = b, a
		} else if strings.HasPrefix(by, "-") {
			a.figure, b.figure = b.figure, a.figure
		}
		return cmp.Or(cmp.Compare(a.figure, b.figure), cmp.Compare(a.name, b.name))
	})
}
