package main

import (
	"fmt"
	"maps"

	"ayder/test/testkit"
)

// compactClient has a compacted topic of its own. A reader from the start must end with what it has in a map.
type compactClient struct {
	*client
	keys map[string]int // the number of each key's note
	n    int            // messages so far
}

func newCompactClient(c *client) workload { return &compactClient{client: c} }

func (c *compactClient) step() error {
	if c.keys == nil {
		c.keys = map[string]int{}
		return c.create()
	}
	if c.oneIn(50) {
		return c.audit()
	}
	key := fmt.Sprint("k", c.n/compactKeys+c.random.IntN(compactKeys)) // they move on, so that some stay deleted
	c.n++
	q := post("/broker/topics/"+c.name+"/produce?key="+key, "")
	if c.oneIn(4) {
		q.target += "&null=1"
		delete(c.keys, key)
	} else {
		q.body = (&note{Topic: c.name, Writer: c.name, N: c.n, Pad: c.random.IntN(10 * padMax)}).value()
		c.keys[key] = c.n
	}
	_, err := c.do(q, 200)
	return err
}

// create gives half of the topics a maximum lag. The others wait for their segments to be rewritten.
func (c *compactClient) create() error {
	_, err := c.do(post("/broker/topics", `{"name":%q,"partitions":1,"compact":true}`, c.name), 200, 201)
	if err == nil {
		_, err = c.do(post("/broker/topics/"+c.name+"/compaction", `{"tombstone_ms":%d,"max_lag_ms":%d}`,
			compactTombstoneMs, c.random.IntN(2)*compactLagMs), 200)
	}
	return err
}

func (c *compactClient) audit() error {
	got := map[string]int{}
	for offset := uint64(0); offset < uint64(c.n); {
		page, err := c.page(get("/broker/consume/%s/g/0?encoding=b64&limit=1000&offset=%d", c.name, offset))
		if err != nil {
			return err
		}
		if page.Next <= offset {
			return fmt.Errorf("%s ends at offset %d of %d", c.name, offset, c.n)
		}
		for _, m := range page.Messages {
			if err := c.replay(got, m); err != nil {
				return err
			}
		}
		offset = page.Next
	}
	if !maps.Equal(got, c.keys) {
		return fmt.Errorf("%s ends with %v, not with %v", c.name, got, c.keys)
	}
	return nil
}

func (c *compactClient) replay(keys map[string]int, m testkit.Message) error {
	key := string(m.KeyB64)
	if m.ValueB64 == nil {
		delete(keys, key)
		return nil
	}
	m.KeyB64 = nil // it is not the note's own
	n, err := read(c.name, &m)
	keys[key] = n.N
	if err == nil && m.Offset != uint64(n.N-1) {
		return fmt.Errorf("%s: message %d is at offset %d", c.name, n.N, m.Offset)
	}
	return err
}
