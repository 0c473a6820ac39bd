package ndjson

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"ayder/api/wire"
	"ayder/internal/binarypage"
	"ayder/internal/record"
)

const batchFlags = binarypage.HasKey | binarypage.IsNull | binarypage.BinaryExtra | binarypage.HasDeliverAt |
	binarypage.HasDelay | binarypage.NoTime

// ReadBatch is Read for envelopes in binary form. They refer to body. Its errors have the codes and the line numbers
// of the same envelopes in JSON, because a library may send either. Only a batch with compressed rows
// has errors that count rows.
func ReadBatch(body []byte, bytesMax int) (Lines, error) {
	rows, rest, err := binarypage.Split(body)
	found := Lines{Count: rows.Len()}
	switch {
	case len(body) > 0 && (err != nil || len(rest) > 0):
		return Lines{}, wire.ErrBadNDJSON.With("the sizes in the batch do not add up; nothing was appended")
	case found.Count == 0:
		return Lines{}, wire.ErrEmptyNDJSON
	}
	switch count, err := countMessages(rows, bytesMax); {
	case err != nil:
		return Lines{}, err
	case !rows.HasStored():
	case len(body) > bytesMax:
		return Lines{}, tooLargeExpanded(bytesMax)
	default:
		return readCompressed(rows, count, bytesMax)
	}
	if err := found.allocateEnvelopes(body, bytesMax); err != nil {
		return Lines{}, err
	}
	found.Envelopes = found.Envelopes[:found.Count]
	var row binarypage.Message
	for i := range found.Envelopes {
		rows.Take(&row)
		if err := readRow(&found.Envelopes[i], &row); err != nil {
			return Lines{}, wire.ErrBadNDJSON.With("line %d: %v; nothing was appended", i+1, err)
		}
		found.note(&found.Envelopes[i])
	}
	return found, nil
}

func readRow(r *record.Record, row *binarypage.Message) error {
	r.Key, r.HasKey = row.Key, row.Has(binarypage.HasKey)
	r.Value, r.Null = row.Value, row.Has(binarypage.IsNull)
	switch {
	case row.Flags&^batchFlags != 0:
		return fmt.Errorf("unknown flags %d", row.Flags&^batchFlags)
	case len(r.Key) > 0 && !r.HasKey:
		return fmt.Errorf("a key needs flag %d", binarypage.HasKey)
	case len(r.Key) > wire.KeyBytesMax:
		return wire.ErrBadKey
	case len(r.Value) > 0 && r.Null:
		return errors.New("a null message cannot have a value")
	case len(row.Extra) > 0 && !row.Has(binarypage.BinaryExtra):
		return fmt.Errorf("an extra must be binary, with flag %d", binarypage.BinaryExtra)
	case row.Has(binarypage.NoTime):
		r.TimeMs = timeUnset
	case row.TimeMs >= 1<<63:
		return errLateTime
	default:
		r.TimeMs = row.TimeMs
	}
	return readExtra(r, row)
}

func readExtra(r *record.Record, row *binarypage.Message) (err error) {
	ms, headers, ok := row.SplitExtra()
	if !ok {
		return errors.New("the extra lacks the time of delivery")
	}
	var atMs *uint64
	var delayMs *int64
	if row.Has(binarypage.HasDeliverAt) {
		atMs = &ms
	}
	if row.Has(binarypage.HasDelay) {
		delayMs = new(int64(min(ms, wire.DelayMsMax+1)))
	}
	if r.DeliverAtMs, err = deliverAt(atMs, delayMs); err != nil || len(headers) == 0 {
		return err
	}
	r.Headers = headers
	for count := 1; len(headers) > 0; count++ {
		var name []byte
		switch name, _, headers, ok = record.NextHeader(headers); {
		case !ok:
			return fmt.Errorf("header %d exceeds the extra", count)
		case count > pairsMax:
			return fmt.Errorf("more than %d headers", pairsMax)
		case len(name) > record.HeaderNameMax || !utf8.Valid(name):
			return fmt.Errorf("header %d needs a UTF-8 name of at most %d bytes", count, record.HeaderNameMax)
		}
	}
	return nil
}
