package eval

import (
	"bytes"
	"errors"

	"ayder/internal/record"
	"ayder/query"
)

// pipeRow is a row in the arena: its key, its headers, then its value.
type pipeRow struct {
	key, headers, value, end int
	timeMs                   uint64
	hasKey, tombstone        bool
}

const pipeRowBytes = 48

// Why a row is not written.
var (
	errRowsTooLarge = errors.New("its rows are too large to be written")
	errRowTooLarge  = errors.New("a row is too large to be written")
	errRowKeyless   = errors.New("a row has no key, or one of over 64 KiB, and the output topic is compacted")
)

// takeRow adds a row to the step, unless it was written before or cannot be.
func (r *Executor) takeRow(row query.Row) {
	if r.updater != nil {
		row.TimeMs = r.clockMs
	} else if row.Tombstone && !r.passesTombstones() {
		return
	}
	r.emitted++
	if r.rebuild != nil {
		return
	}
	if r.recovery != nil {
		r.recovery.rowsLeft--
	}
	size := len(row.Key) + len(row.JSON) + record.RecordHeaderBytes
	for i := 0; r.mapsMessages() && i < len(r.message.Headers); i++ {
		size += record.HeaderPrefixBytes + len(r.message.Headers[i].Name) + len(r.message.Headers[i].Value)
	}
	hasKey := row.Key != nil && len(row.Key) <= record.KeyBytesMax
	switch {
	case row.Lost != nil:
		r.dropRow(&row, row.Lost)
	case int64(row.TimeMs) < r.writtenMs && r.paced != nil && row.SinceMs != query.Pair:
	case r.isPart(&row):
		r.withheld++
	case row.TooLarge:
		r.dropRow(&row, errRowTooLarge)
	case size > r.rowBytesLeft || size > r.rowSpace():
		r.dropRow(&row, errRowsTooLarge)
	case r.needsKeys && !hasKey:
		r.dropRow(&row, errRowKeyless)
	case r.recovery != nil:
		r.rowBytesLeft -= size
	default:
		r.rowBytesLeft -= size
		r.keepRow(&row, hasKey)
	}
}

func (r *Executor) rowsBytes() int { return len(r.arena) + len(r.rows)*record.RecordHeaderBytes }

// rowSpace is what the batch has left for rows, beside the step's record.
func (r *Executor) rowSpace() int {
	journal := pipeNotesBytes + (len(r.touched)+1)*pipePageEncoded + len(r.entry.actions)
	if r.tables != nil {
		journal += min(r.foundBytes(), r.pieceBytes())
	}
	return r.env.StepBytesMax - journal - r.rowsBytes()
}

func (r *Executor) keepRow(row *query.Row, hasKey bool) {
	at := pipeRow{key: len(r.arena), timeMs: row.TimeMs, hasKey: hasKey, tombstone: row.Tombstone}
	if hasKey {
		r.arena = append(r.arena, row.Key...)
	}
	at.headers = len(r.arena)
	for i := 0; r.mapsMessages() && i < len(r.message.Headers); i++ {
		if h := &r.message.Headers[i]; !describesBytes(h) {
			r.arena = record.AppendHeader(r.arena, h.Name, h.Value)
		}
	}
	at.value = len(r.arena)
	r.arena = append(r.arena, row.JSON...)
	at.end = len(r.arena)
	r.rows = append(r.rows, at)
}

// describesBytes reports whether a header says how its message is encoded, which would be wrong for a row of JSON.
func describesBytes(h *query.Header) bool {
	return bytes.EqualFold(h.Name, []byte("content-encoding")) ||
		(bytes.EqualFold(h.Name, []byte("content-type")) && !bytes.Contains(h.Value, []byte("json")))
}

// dropRow counts the message at hand as skipped, if the row is made of that. A row that the watermark has made is
// counted by itself, and is its own dead letter.
func (r *Executor) dropRow(row *query.Row, why error) {
	if r.pushing != nil && (r.windows == nil || row.SinceMs == query.Pair) {
		r.unwritable = why
		return
	}
	if r.recovery == nil {
		r.counts.Skipped++
	}
	if first := &r.firstSkipped[0]; first.Reason == "" {
		first.Reason = why.Error()
	}
	if why == errRowKeyless {
		r.addRowLetter(row, why.Error())
	}
}

// addRows copies the rows, because the arena is used again while they are written.
func (r *Executor) addRows(s *Step) {
	arena := bytes.Clone(r.arena)
	s.Rows = make([]record.Record, len(r.rows))
	for i, row := range r.rows {
		s.Rows[i] = record.Record{
			TimeMs: row.timeMs, HasKey: row.hasKey, Null: row.tombstone, Key: arena[row.key:row.headers:row.headers],
			Headers: arena[row.headers:row.value:row.value], Value: arena[row.value:row.end:row.end],
			Everywhere: row.tombstone && r.needsKeys && !r.pinned && r.env.Upgraded(),
		}
	}
	s.Shares = r.shares(s.Rows)
	s.Size = len(arena) + len(s.Rows)*record.RecordHeaderBytes + s.BytesMax()
}
