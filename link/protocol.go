package link

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"time"

	"ayder/broker"
	"ayder/broker/problem"
	"ayder/internal/budget"
)

// end is a topic on this server or on a remote. A link reads from one and writes to another, so push and pull are the
// same loop. docs/FORMAT.md describes the calls on the wire.
type end interface {
	// Read returns what follows the query's positions. If there is nothing, it waits for up to wait.
	Read(ctx context.Context, q Query, wait time.Duration) (*Page, error)
	// Open returns where each partition of the source goes, and how far it has come.
	Open(ctx context.Context, from Sender) (*Opened, error)
	// Write appends the parts of a page. A part is refused unless its writer stands at From.
	Write(ctx context.Context, pg *Page) error
}

// Position is how far one partition of the source has been copied. The destination keeps it as a writer's position.
type Position struct {
	Next uint64 `json:"next,omitempty"` // offset in the source
	Sum  uint32 `json:"sum,omitempty"`  // of the message before Next, which tells histories apart; 0: unknown
	Lost uint64 `json:"lost,omitempty"` // messages before Next that were not copied, though they should have been

	// Lineage is a lineage as text, or empty. On the wire and in FORMAT.md it is called a trail. A second writer keeps
	// it, so the stored form of a position does not have it.
	Lineage string `json:"trail,omitempty"`
}

const positionFormat = "%d.%x.%d"

// String returns the position as it is stored.
func (p Position) String() string { return fmt.Sprintf(positionFormat, p.Next, p.Sum, p.Lost) }

func parsePosition(text string) (p Position, err error) {
	_, err = fmt.Sscanf(text, positionFormat, &p.Next, &p.Sum, &p.Lost)
	return p, err
}

// digest begins the position of the writer that has the lineage. It shows when the first writer has moved alone.
func (p Position) digest() string {
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(p.String())))[:digestBytes]
}

func (p Position) ends(r Range) bool { return p.Next == r.Next }

// skipTo gives up the messages below an offset.
func (p Position) skipTo(offset uint64) Position {
	if offset <= p.Next {
		return p
	}
	return Position{Next: offset, Lost: p.Lost + offset - p.Next, Lineage: p.Lineage}
}

func checksumOf(encoded []byte) uint32 { return max(crc32.ChecksumIEEE(encoded), 1) }

// Source identifies a topic among all that have had its name, on any server.
type Source struct {
	Site  string `json:"site"`
	Topic uint32 `json:"topic"`
}

// ID is the source as one word. Histories and moves keep it, so its form must not change.
func (s Source) ID() string { return fmt.Sprint(s.Site, "-", s.Topic) }

// Query asks a source for a page. Unless it has the right Source and a position for each partition, the page only
// describes the topic.
type Query struct {
	Source    Source     `json:"source"`
	Positions []Position `json:"positions,omitempty"`
	First     uint32     `json:"first,omitempty"`     // the partition to begin with, so that each gets its turn
	Bytes     int        `json:"max_bytes,omitempty"` // of the records; the first may exceed it
	KeyPrefix string     `json:"key_prefix,omitempty"`
	TimeMs    *uint64    `json:"from_ts_ms,omitempty"` // the page's ranges are to begin with what was stored then

	memory *budget.Claim // for the page, if a runner asks; see memory.go
}

// Sender says whose messages a destination gets.
type Sender struct {
	Link       string `json:"link"`
	History    string `json:"history"` // changes when the link begins anew
	Partitions uint32 `json:"partitions"`

	Compaction *Compaction `json:"compaction,omitempty"` // of the source, for a destination that has to be created
}

// Opened is the destination's answer to a Sender. The lists go by the partitions of the source.
type Opened struct {
	Into      []uint32   `json:"into"`
	Positions []Position `json:"positions"`
	Bytes     int        `json:"max_bytes"` // of the records in a page

	Compacted  *bool `json:"compacted,omitempty"` // only for a sender that has a compaction
	NameReused bool  `json:"namesake,omitempty"`  // a link of this name has copied from another site
}

// Range is the offsets that a partition holds.
type Range struct {
	Earliest uint64 `json:"earliest"`
	Next     uint64 `json:"next"`
}

// Page is messages on their way. It travels as a line of JSON, followed by its records.
type Page struct {
	// The source sets these.
	Source   Source   `json:"source,omitzero"`
	Ranges   []Range  `json:"ranges,omitempty"`
	Diverged []uint32 `json:"diverged,omitempty"` // partitions that lack the message which their position describes
	More     bool     `json:"more,omitempty"`     // the page is full

	Forks  map[uint32]Position `json:"forks,omitempty"`  // where those that have diverged go on, if that is known
	Branch string              `json:"branch,omitempty"` // the first epoch that has a message beyond a fork

	// Only a page that describes the topic has these.
	Epoch      *broker.LogEpoch `json:"run,omitempty"` // the current one, unless it cannot be logged
	Compaction *Compaction      `json:"compaction,omitempty"`
	LastMs     uint64           `json:"last_ms,omitempty"` // for a query with a time: no message was stored later

	Sender Sender `json:"sender,omitzero"` // set by the link
	Parts  []Part `json:"parts,omitempty"`
	Bytes  int    `json:"bytes,omitempty"` // of the records, once decompressed

	records []byte // of one part after the other, as the log encodes them, in frames of zstd
}

// Part is what a page has of one partition. Without messages it only moves the position.
type Part struct {
	Partition uint32   `json:"partition"`
	Offset    uint64   `json:"offset"` // of its first message
	Count     uint32   `json:"count"`
	To        Position `json:"to"`

	// The link sets these.
	From Position `json:"from,omitzero"`
	Into uint32   `json:"into,omitempty"`
}

// PageType is the content type of an encoded page.
const PageType = "application/octet-stream"

// Encode returns the page as it travels.
func (pg *Page) Encode() []byte { return append(append(marshal(pg), '\n'), pg.records...) }

// DecodePage reverses Encode. The page refers to b.
func DecodePage(b []byte) (*Page, error) {
	head, records, _ := bytes.Cut(b, []byte("\n"))
	if len(head) > headBytesMax || bytes.Count(head, []byte(",")) > headValuesMax {
		return nil, problem.BadPage.With("the first line of the page is too long")
	}
	pg := &Page{records: records}
	if err := json.Unmarshal(head, pg); err != nil {
		return nil, problem.BadPage.With("the first line of the page: %v", err)
	}
	return pg, nil
}

func marshal(v any) []byte {
	b, _ := json.Marshal(v) // this package's types have only texts and numbers
	return b
}
