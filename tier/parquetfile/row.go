package parquetfile

import (
	"bytes"
	"unicode/utf8"

	"ayder/internal/record"
)

// rowWriter spreads messages over the open pages of the columns.
type rowWriter struct {
	pages [columnCount]page
	exact []byte
}

// add shows a message to SQL as well as the columns can. If that loses something, the column "exact" gets the frame's
// time and the record without its value.
func (w *rowWriter) add(partition uint32, offset, frameMs uint64, m *record.Record) {
	p := &w.pages
	p[colPartition].addNumber(int64(partition))
	p[colOffset].addNumber(int64(offset))
	p[colTimestamp].addNumber(int64(min(m.TimeMs, timeMaxMs)))
	p[colKey].addBytes(m.Key, m.HasKey)
	p[colValue].addBytes(m.Value, !m.Null || len(m.Value) > 0)
	headersFit := w.addHeaders(m.Headers)
	p[colStoredAt].addNumber(int64(min(frameMs, timeMaxMs)))
	p[colIdem].addBytes(m.Idem, m.HasIdem)
	at := &p[colDeliverAt]
	if m.DeliverAtMs == 0 {
		at.addNull()
	} else {
		at.defined = append(at.defined, 1)
		at.addNumber(int64(min(m.DeliverAtMs, timeMaxMs)))
	}
	p[colFlags].addNumber(int64(flagsOf(m)))
	if headersFit && max(m.TimeMs, m.DeliverAtMs, frameMs) <= timeMaxMs && !hasBytesInNulls(m) {
		p[colExact].addNull()
		return
	}
	rest := *m
	rest.Value = nil
	w.exact = rest.AppendTo(le.AppendUint64(w.exact[:0], frameMs))
	p[colExact].addBytes(w.exact, true)
}

func hasBytesInNulls(m *record.Record) bool {
	return (!m.HasKey && len(m.Key) > 0) || (!m.HasIdem && len(m.Idem) > 0) || (m.Null && len(m.Value) > 0)
}

// flagsOf returns those flags of a record that the nulls in its row do not show.
func flagsOf(m *record.Record) (flags uint8) {
	if m.IsDelay && m.DeliverAtMs != 0 {
		flags |= record.FlagSpan
	}
	if m.Letter {
		flags |= record.FlagLetter
	}
	if m.IsCall && m.HasIdem {
		flags |= record.FlagCall
	}
	return flags
}

// addHeaders tells whether the list holds all of the encoded headers, unchanged.
func (w *rowWriter) addHeaders(encoded []byte) (fit bool) {
	fit = true
	for repeats := byte(0); ; repeats = 1 {
		name, value, rest, ok := record.NextHeader(encoded)
		if !ok && repeats == 1 {
			break
		}
		if !utf8.Valid(name) { // SQL engines fail a whole query on such text
			name, fit = bytes.ToValidUTF8(name, []byte("\uFFFD")), false
		}
		names, values := &w.pages[colHeaderName], &w.pages[colHeaderValue]
		names.repeats, values.repeats = append(names.repeats, repeats), append(values.repeats, repeats)
		names.addBytes(name, ok)
		values.addBytes(value, ok)
		if !ok {
			break
		}
		encoded = rest
	}
	return fit && len(encoded) == 0
}

// rowReader gathers messages from one page of each column.
type rowReader struct {
	cursors [columnCount]cursor
	headers []byte
	omit    record.Omit
}

// read is the inverse of rowWriter.add. m is valid until the next call. It leaves the omitted parts of m as they are.
func (r *rowReader) read(m *record.Record) (frameMs uint64, ok bool) {
	c := &r.cursors
	var hasValue bool
	m.TimeMs = c[colTimestamp].number()
	if r.omit < record.OmitKeys {
		m.Key, m.HasKey = c[colKey].bytes()
	}
	if r.omit >= record.OmitValues {
		m.Value = omittedValue
		return 0, true
	}
	m.Value, hasValue = c[colValue].bytes()
	m.Null = !hasValue
	if r.omit == record.OmitHeaders {
		return 0, true
	}
	m.Headers = r.readHeaders()
	frameMs = c[colStoredAt].number()
	m.Idem, m.HasIdem = c[colIdem].bytes()
	m.DeliverAtMs = 0
	if c[colDeliverAt].present() {
		m.DeliverAtMs = c[colDeliverAt].number()
	}
	flags := uint8(c[colFlags].number())
	m.IsDelay = flags&record.FlagSpan != 0
	m.Letter = flags&record.FlagLetter != 0
	m.IsCall = flags&record.FlagCall != 0
	exact, present := c[colExact].bytes()
	if !present {
		return frameMs, true
	} else if len(exact) < 8 {
		return 0, false
	}
	value := m.Value
	records := (&record.Section{Type: record.SectionRecords, Body: exact[8:]}).Records()
	ok = records.Read(m)
	m.Value = value
	return le.Uint64(exact), ok
}

func (r *rowReader) readHeaders() []byte {
	names, values := &r.cursors[colHeaderName], &r.cursors[colHeaderValue]
	r.headers = r.headers[:0]
	for more := true; more; more = names.repeated() {
		name, present := names.bytes()
		value, _ := values.bytes()
		if present {
			r.headers = record.AppendHeader(r.headers, name, value)
		}
	}
	return r.headers
}
