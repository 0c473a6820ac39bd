package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const batchMessages = 600

// topic is a table of the statements.
type topic struct {
	name       string
	partitions int
	columns    []column
	clicks     []*click // if it has those, which each server gets in its encoding
	lines      [][]byte // else its JSON
	compacted  bool     // a message's key is its number
}

// column is a field as DuckDB is told it. It has a type or members.
type column struct {
	name, typeName string
	members        []column
}

// columnsOf takes names and types in turns.
func columnsOf(pairs string) (all []column) {
	for pair := range slices.Chunk(strings.Fields(pairs), 2) {
		all = append(all, column{name: pair[0], typeName: pair[1]})
	}
	return all
}

var clickColumns = append(
	columnsOf(`id BIGINT ts TIMESTAMP kind VARCHAR session VARCHAR agent VARCHAR product BIGINT tags VARCHAR[]
		price DOUBLE quantity BIGINT score DOUBLE ms BIGINT props VARCHAR`),
	column{name: "visitor", members: columnsOf("uid VARCHAR country VARCHAR city VARCHAR premium BOOLEAN")},
	column{name: "page", members: columnsOf("url VARCHAR title VARCHAR referrer VARCHAR")},
)

func newTopics(shrink int) []*topic {
	r := rand.New(rand.NewPCG(1, 2))
	clicks := &topic{name: "clicks", partitions: partitions, columns: clickColumns}
	payments := &topic{
		name: "payments", partitions: 1, columns: columnsOf("click BIGINT paid TIMESTAMP method VARCHAR amount DOUBLE"),
	}
	products := &topic{
		name: "products", partitions: 1, compacted: true,
		columns: columnsOf("sku BIGINT name VARCHAR category VARCHAR brand VARCHAR cost DOUBLE"),
	}
	for i := range clickCount / shrink {
		clicks.clicks = append(clicks.clicks, newClick(i, r))
		if i%payEvery == 0 {
			payments.lines = append(payments.lines, clicks.clicks[i].payment(r))
		}
	}
	for n := range productCount {
		products.lines = append(products.lines, productJSON(n))
	}
	few := clicks.clicks[:min(fewCount, len(clicks.clicks))]
	return []*topic{clicks, payments, products, {name: "few_clicks", partitions: 1, columns: clickColumns, clicks: few}}
}

func (t *topic) messages(e *encoding) [][]byte {
	all := slices.Clone(t.lines)
	for _, c := range t.clicks {
		all = append(all, e.encode(c))
	}
	return all
}

// send makes the topic on a server, and gives its partitions the batches in turns.
func (t *topic) send(s *server, messages [][]byte) error {
	settings := fmt.Appendf(nil, `{"name":%q,"partitions":%d,"compact":%t}`, t.name, t.partitions, t.compacted)
	err := s.client.Call("POST", "/broker/topics", settings, nil)
	header := s.client.Header
	defer func() { s.client.Header = header }()
	s.client.Header += "Content-Type: application/vnd.ayder.batch\r\n"
	for from := 0; from < len(messages) && err == nil; from += batchMessages {
		target := fmt.Sprintf("/broker/topics/%s/produce-ndjson?envelope=1&format=batch&partition=%d",
			t.name, from/batchMessages%t.partitions)
		err = s.client.Call("POST", target, t.batch(from, messages[from:min(from+batchMessages, len(messages))]), nil)
	}
	return err
}

// batch has the layout of docs/reference/binary.md.
func (t *topic) batch(first int, messages [][]byte) []byte {
	const hasKey, hasNoTime = 1, 32
	data, rows := make([]byte, 8), []byte{}
	for i, m := range messages {
		key, flags := "", hasNoTime
		if t.compacted {
			key, flags = strconv.Itoa(first+i), flags|hasKey
		}
		data = append(append(data, key...), m...)
		rows = append(rows, make([]byte, 16)...)
		for _, n := range []int{len(key), len(m), 0, flags} {
			rows = binary.LittleEndian.AppendUint32(rows, uint32(n))
		}
	}
	binary.LittleEndian.PutUint32(data, uint32(len(messages)))
	binary.LittleEndian.PutUint32(data[4:], uint32(len(data)-8))
	return append(data, rows...)
}

func (t *topic) file(dir string) string { return filepath.Join(dir, t.name+".ndjson") }

// load gives the topics to the servers, and writes their lines for DuckDB. It returns the average size of a click.
func (c *config) load(topics []*topic, servers []*server) (clickBytes int, err error) {
	for _, t := range topics {
		encoded := map[*encoding][][]byte{inJSON: t.messages(inJSON)}
		lines := bytes.Join(encoded[inJSON], []byte("\n"))
		if t == topics[0] {
			clickBytes = len(lines) / len(t.clicks)
		}
		err = errors.Join(err, os.WriteFile(t.file(c.dir), lines, 0o600))
		for _, s := range servers {
			if encoded[s.encoding] == nil {
				encoded[s.encoding] = t.messages(s.encoding)
			}
			err = errors.Join(err, t.send(s, encoded[s.encoding]))
		}
	}
	return clickBytes, err
}

var wordPattern = regexp.MustCompile(`\w+`)

// view shows DuckDB only the fields that a statement names, which is the fastest way for it to read them.
func (t *topic) view(dir, statement string) string {
	named := namedColumns(t.columns, wordPattern.FindAllString(statement, -1))
	if named == nil {
		named = t.columns[:1]
	}
	var list []string
	for _, c := range named {
		list = append(list, fmt.Sprintf("%s: '%s'", c.name, c.typeName))
	}
	return fmt.Sprintf("CREATE OR REPLACE VIEW %s AS FROM read_ndjson('%s', columns = {%s})",
		t.name, t.file(dir), strings.Join(list, ", "))
}

// namedColumns gives objects the type of those members that are named.
func namedColumns(all []column, words []string) (named []column) {
	for _, c := range all {
		var members []string
		for _, m := range namedColumns(c.members, words) {
			members = append(members, m.name+" "+m.typeName)
		}
		if members != nil {
			c.typeName = "STRUCT(" + strings.Join(members, ", ") + ")"
		}
		if c.typeName != "" && slices.Contains(words, c.name) {
			named = append(named, c)
		}
	}
	return named
}
