package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"maps"
	"math/big"
	"strconv"
	"strings"
	"time"

	"ayder/test/testkit"
)

// expected is the rows that a system must write, in any order. A million rows are kept as their hashes.
type expected struct {
	count   int
	hashes  map[uint64]int
	isTable bool // only the last message of each key counts
}

// expect runs a model, and leaves out the windows that end after the watermark.
func expect(q query, events []event, watermark moment) expected {
	e := expected{hashes: map[uint64]int{}, isTable: q.key != ""}
	q.model(events, func(end moment, r row) {
		if end <= watermark {
			e.count++
			e.hashes[r.hash()]++
		}
	})
	return e
}

var hashSeed = maphash.MakeSeed()

// hash does not depend on the order of the columns, or on how a number or a time is written.
func (r row) hash() (sum uint64) {
	type column struct {
		name  string
		value any
	}
	for name, value := range r {
		sum += maphash.Comparable(hashSeed, column{name, plain(value)})
	}
	return sum
}

// plain turns a value of a model or of a decoded row into a thousandths, a moment or a text.
func plain(value any) any {
	switch v := value.(type) {
	case int64:
		return thousandths(1000 * v)
	case json.Number:
		if n, exact := parseThousandths(string(v)); exact {
			return n
		}
	case string:
		if len(v) > len(time.DateOnly) && v[4] == '-' {
			text := strings.TrimSuffix(strings.Replace(v, "T", " ", 1), "Z")
			if t, err := time.Parse(time.DateTime, text); err == nil && t.Nanosecond()%1e6 == 0 {
				return moment(t.UnixMilli())
			}
		}
	case map[string]any, []any:
		return fmt.Sprint(v)
	}
	return value
}

// parseThousandths also reads exponents, since Flink writes 1E+3.
func parseThousandths(number string) (_ thousandths, exact bool) {
	if n, err := strconv.ParseInt(number, 10, 48); err == nil {
		return thousandths(1000 * n), true
	}
	r, ok := new(big.Rat).SetString(number)
	if !ok || !r.Mul(r, big.NewRat(1000, 1)).IsInt() {
		return 0, false
	}
	return thousandths(r.Num().Int64()), r.Num().IsInt64()
}

// check reads a topic, which must have each of the rows once, and no other.
func (e expected) check(c *testkit.Client, topic string) error {
	left, found := maps.Clone(e.hashes), 0
	err := e.each(c, topic, func(value []byte) error {
		rows, err := decodeRows(value)
		for _, r := range rows {
			h := r.hash()
			if left[h] == 0 {
				return fmt.Errorf("a row is wrong or repeated: %s", value)
			}
			left[h]--
			found++
		}
		return err
	})
	if err == nil && found != e.count {
		return fmt.Errorf("%d rows instead of %d", found, e.count)
	}
	return err
}

// each visits the values of the messages that count.
func (e expected) each(c *testkit.Client, topic string, visit func(value []byte) error) error {
	last := map[string][]byte{}
	_, err := c.Each(topic, 0, 0, func(m *testkit.Message) error {
		if !e.isTable {
			return visit(m.ValueB64)
		}
		last[string(m.KeyB64)] = m.ValueB64
		return nil
	})
	for _, value := range last {
		if err == nil && len(value) > 0 {
			err = visit(value)
		}
	}
	return err
}

// decodeRows gives the row of a message. In the pipeline of q19, a message has an auction's rows in the array "top".
func decodeRows(value []byte) ([]row, error) {
	var r row
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	if err := d.Decode(&r); err != nil {
		return nil, fmt.Errorf("%w: %s", err, value)
	}
	top, isNested := r["top"].([]any)
	if !isNested {
		return []row{r}, nil
	}
	delete(r, "top")
	var rows []row
	for i, element := range top {
		own := maps.Clone(r)
		members, _ := element.(map[string]any)
		maps.Copy(own, members)
		own["rank_number"] = int64(i + 1)
		rows = append(rows, own)
	}
	return rows, nil
}

// checkCount is quicker than check, except for a table, whose messages say nothing by their number.
func (e expected) checkCount(c *testkit.Client, topic string) error {
	if e.isTable {
		return e.check(c, topic)
	}
	end, err := c.Each(topic, 0, uint64(max(e.count-1, 0)), func(*testkit.Message) error { return nil })
	if err == nil && end != uint64(e.count) {
		return fmt.Errorf("%d rows instead of %d", end, e.count)
	}
	return err
}
