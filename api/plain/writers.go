package plain

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
)

const writersPerPage = 1000

type writerPosition struct {
	Name      string `json:"name"`
	Partition uint32 `json:"partition"`
	Position  string `json:"position"`
	WrittenMs uint64 `json:"written_ms"`
}

type writerPage struct {
	OK      ok               `json:"ok"`
	Writers []writerPosition `json:"writers"`
	pageEnd
}

// ListWriters shows the positions of a topic's writers, by name and partition.
func ListWriters(r *Request) (any, error) {
	partitions, err := r.partitionsAsked()
	if err != nil {
		return nil, err
	}
	name := r.Query["name"]
	prefix := r.Query["prefix"]
	after := r.Query["after"]
	lists := map[uint32]iter.Seq[engine.Writer]{}
	err = r.Visit(partitions, func(p *engine.Partition) {
		if name == "" {
			lists[p.Stream().Partition] = p.Writers().With(prefix, after)
		} else if w := p.Writer(name); w.Position != "" && strings.HasPrefix(name, prefix) && name > after {
			lists[p.Stream().Partition] = slices.Values([]engine.Writer{w})
		}
	})
	if err != nil {
		return nil, err
	}
	page := writerPage{Writers: []writerPosition{}}
	for partition, list := range lists {
		for w := range list {
			if page.Truncated && w.Name > page.Writers[page.Count-1].Name {
				break
			}
			if engine.ValidName(w.Name) {
				page.Writers = append(page.Writers, writerPosition{w.Name, partition, w.Position, w.TimeMs})
			}
		}
		page.trim(r.number("limit", writersPerPage))
	}
	return page, nil
}

// trim keeps the first positions. It never divides those of one name, because the next page begins after a name.
func (p *writerPage) trim(limit int) {
	slices.SortFunc(p.Writers, func(a, b writerPosition) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Partition, b.Partition))
	})
	for i := limit; i < len(p.Writers); i++ {
		if p.Writers[i].Name != p.Writers[i-1].Name {
			p.Writers, p.Truncated = p.Writers[:i], true
		}
	}
	p.Count = len(p.Writers)
}

// DeleteWriter forgets a writer, in one partition or in all. Its messages stay.
func DeleteWriter(r *Request) (any, error) {
	type answer struct {
		OK      ok   `json:"ok"`
		Deleted bool `json:"deleted"`
	}
	if r.Query["name"] == "" {
		return nil, wire.ErrBadParameter.With("the query parameter name is required")
	}
	partitions, err := r.partitionsAsked()
	if err != nil {
		return nil, err
	}
	deleted, err := r.DeleteWriter(partitions, r.Query["name"])
	return answer{Deleted: deleted}, err
}

// partitionsAsked returns the partition that the query names, or else all of the path's topic.
func (r *Request) partitionsAsked() ([]*engine.Partition, error) {
	t, err := r.Topic(r.Path["topic"])
	if err != nil {
		return nil, err
	}
	if n := r.number("partition", -1); n >= 0 {
		p, err := broker.PartitionOf(t, uint32(n))
		return []*engine.Partition{p}, err
	}
	return broker.PartitionsOf(t), nil
}
