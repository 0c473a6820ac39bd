package query

import "time"

// fileOvertime is how long a run goes on with a file after its time is up.
const fileOvertime = 5 * time.Second

// FileDecoder is the Decoder of a format whose messages hold any number of records. Its Decode accepts messages with a
// single record.
type FileDecoder interface {
	Decoder
	// Split returns a message's records and their decoder, valid until the next call. The error wraps ErrUndecodable.
	Split(b []byte) (records [][]byte, d Decoder, err error)
}

// takeFile processes all records of a message.
//
// An offset cannot point into a file, so a file is taken whole or not at all: a run may exceed its limits to finish
// one, and fails if it would far exceed them.
func (r *execution) takeFile(m *Message) error {
	r.count(m)
	records, decoder, err := r.files.Split(m.Value)
	if err != nil {
		r.why, r.taken = err, 0
		clear(r.values)
		r.tally(m, skipped)
		return nil
	}
	limits := r.limits
	defer func() { r.decoder, r.limits = r.files, limits }()
	r.decoder, r.limits = decoder, r.fileLimits()
	r.matcher.expired = r.limits.Expired
	shown, record := r.result.rowCount < limits.Rows, *m
	for _, record.Value = range records {
		passed := r.full(&record)
		if passed == "" {
			if passed, err = r.takeRecord(&record, shown); err != nil {
				return err
			}
		}
		if passed == "memory" && r.sql != nil { // a statement is not continued, so it may stop anywhere
			r.result.TruncatedBy = passed
			return nil
		}
		if passed != "" {
			return badQuery("source", "has a file at %s that needs more %s than a query may use", m.place(), passed)
		}
		shown = shown && (r.groups == nil || r.result.rowCount < limits.Rows)
	}
	r.unread = expiryBytes // the run's own time is looked at before the next file
	return nil
}

// fileLimits are the limits within a file. It has the same space however full the page is.
func (r *execution) fileLimits() Limits {
	l := r.limits
	if l.OutputBytes > 0 {
		l.OutputBytes = 2*l.OutputBytes + r.outputBytes()
	}
	if l.StateBytes > 0 && r.groups != nil {
		l.StateBytes = 2*l.StateBytes + r.groups.batchBytes()
	}
	var until time.Time
	return Limits{StateBytes: l.StateBytes, Reserve: l.Reserve, OutputBytes: l.OutputBytes, Expired: func() bool {
		if until.IsZero() && l.Expired != nil && l.Expired() { // which may rest, so it is not asked in overtime
			until = time.Now().Add(fileOvertime)
		}
		return !until.IsZero() && time.Now().After(until)
	}}
}
