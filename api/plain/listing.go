package plain

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"ayder/api/wire"
)

// listing selects a page of a list according to the parameters search, sort, after, offset and limit.
type listing[T any] struct {
	first         smallest[T]
	name          func(T) string
	search, after string
	skip          int
	counted       bool // the answer says how many there are
}

// newListing takes the figures that the list can be sorted by, besides the name.
func newListing[T any](r *Request, limit int, name func(T) string, figures map[string]func(T) uint64) (
	*listing[T], error,
) {
	l := &listing[T]{name: name, search: strings.ToLower(r.Query["search"]), after: r.Query["after"]}
	skip, err := strconv.ParseUint(cmp.Or(r.Query["offset"], "0"), 10, 64)
	if err != nil { // the router also lets a consumer's "earliest" and "latest" through
		return nil, wire.ErrBadParameter.With("offset must be the number of items to skip")
	}
	l.skip = int(min(skip, math.MaxInt32))
	l.counted = r.Query["sort"] != "" || r.Query["search"] != "" || r.Query["offset"] != ""
	by, descending := strings.CutPrefix(cmp.Or(r.Query["sort"], "name"), "-")
	figure, sign := figures[by], 1
	switch {
	case figure == nil && by != "name":
		return nil, wire.ErrBadParameter.With("sort must be name or one of %s; prefix it with - for descending order",
			strings.Join(slices.Sorted(maps.Keys(figures)), ", "))
	case l.after != "" && (by != "name" || descending):
		return nil, wire.ErrBadParameter.With("after requires sorting by name; use offset to page through this list")
	case descending:
		sign = -1
	}
	l.first.most, l.first.pace = l.skip+r.number("limit", limit), &r.pace
	l.first.compare = func(a, b T) int {
		if figure == nil {
			return sign * strings.Compare(name(a), name(b))
		}
		if order := cmp.Compare(figure(a), figure(b)); order != 0 {
			return sign * order
		}
		return strings.Compare(name(a), name(b))
	}
	return l, nil
}

// takes reports whether a name belongs in the list.
func (l *listing[T]) takes(name string) bool {
	return name > l.after && (l.search == "" || strings.Contains(strings.ToLower(name), l.search))
}

// pageEnd follows the items in the answer.
type pageEnd struct {
	Count     int  `json:"count"`
	Total     *int `json:"total,omitempty"`
	Truncated bool `json:"truncated"`
}

func (l *listing[T]) page() ([]T, pageEnd) {
	first := l.first.sorted()
	items := append([]T{}, first[min(l.skip, len(first)):]...)
	end := pageEnd{Count: len(items), Truncated: l.first.total > len(first)}
	if l.counted {
		end.Total = &l.first.total
	}
	return items, end
}

// withItems renders answer with items in its first array, which must be empty. It is for lists without a limit, which
// take too long to encode in one step.
func withItems[T any](r *Request, answer any, items []T) (Response, error) {
	frame, err := json.Marshal(answer)
	if err != nil {
		return Response{}, err
	}
	at := bytes.Index(frame, []byte("[]")) + 1
	body := bytes.NewBuffer(bytes.Clone(frame[:at]))
	body.Grow(estimateBytes(items) + len(frame)) // growing by doubling would copy megabytes at a time
	e := newEncoder(body)
	for i, item := range items {
		if err := e.Encode(item); err != nil {
			return Response{}, err
		}
		body.Truncate(body.Len() - len("\n"))
		if i < len(items)-1 {
			body.WriteByte(',')
		}
		r.pace.Step()
	}
	body.Write(append(frame[at:], '\n'))
	return Response{Status: 200, Body: body.Bytes()}, nil
}

// estimateBytes is a little more than the items are likely to take as JSON, judged by some from all over the list.
func estimateBytes[T any](items []T) int {
	const samples = 32
	var sample []T
	for i := 0; i < len(items); i += 1 + len(items)/samples {
		sample = append(sample, items[i])
	}
	text, _ := json.Marshal(sample) // an error comes again with the list
	return len(text) * len(items) / max(len(sample), 1) * 9 / 8
}

// flag is a query parameter that was checked to be true or false.
func (r *Request) flag(name string) bool {
	on, _ := strconv.ParseBool(r.Query[name])
	return on
}
