package api

import (
	"fmt"

	"ayder/api/ndjson"
	"ayder/api/wire"
	"ayder/internal/auth"
	"ayder/internal/binarypage"
	"ayder/internal/fileformat"
	"ayder/internal/record"
)

// binaryOffer tells a client that sends envelopes that it may send them with format=batch.
const binaryOffer = "Accept-Post: " + binarypage.BatchType + "\r\n"

func (a *args) checkBinary() error {
	if a.binary && (!a.envelope || a.converts()) {
		return wire.ErrBadParameter.With("format=batch needs envelope=1, and takes no parameters for text or CSV")
	}
	return nil
}

const rowRefundBytes = binarypage.RowBytes - len(`{"value":""}`)

// refundRows makes a binary batch, once it is decompressed, use no more of its token's quota than the shortest lines
// would. The libraries choose the form, and short messages are larger as rows.
func refundRows(limit *auth.Limit, batch []byte) {
	if count := binarypage.Count(batch); count > 0 {
		limit.Refund(binarypage.HeadBytes + count*rowRefundBytes)
	}
}

// chargeCompressedRows makes them use as much quota as their messages would as rows of their own.
func (x detachedRequest) chargeCompressedRows() {
	if x.lines.HasCompressedRows() {
		refunded := (x.lines.Count - binarypage.Count(x.body)) * rowRefundBytes
		x.Scope.Limit().Charge(now(), max(0, x.lines.Size(x.body)-len(x.body)-refunded))
	}
}

// isLarge reports whether the lines of x are too much work for a loop. Compressed rows may be, however short they are.
func (x *exchange) isLarge() bool {
	if size := x.lines.Size(x.body); size > inlineLinesBytes || x.lines.Count > 0 || !x.args.binary {
		return size > inlineLinesBytes
	}
	rows, _, _ := binarypage.Split(x.body)
	return rows.HasStored()
}

// offerCompressedRows invites the producer of a binary batch to compress the next itself, if that could be stored as it
// is. It could not if the request adds to its messages, as when a proxy has given it a trace context.
func (l *loop) offerCompressedRows(x *exchange, defaults *record.Record) {
	x.offered = 0
	if x.args.binary && x.lines.Count > 1 && !defaults.HasKey && len(defaults.Headers) == 0 {
		if t := l.engine.Topic(x.args.topic); l.server.broker.Compresses(t) {
			x.offered = t.Partitions()
		}
	}
}

// offers returns the header lines that tell a producer of envelopes which other forms it may send.
func (a *ack) offers() string {
	if a.offered == 0 {
		return binaryOffer
	}
	const format = binaryOffer + binarypage.StoredOffer + ": " + binarypage.OfferFormat + "\r\n"
	return fmt.Sprintf(format, a.offered, a.loop.server.options.HTTP.BodyMax)
}

// readLines checks a body that needs no conversion. It may run on a worker.
func (l *loop) readLines(body []byte, envelope, binary bool) (ndjson.Lines, error) {
	most := int(l.server.options.HTTP.BodyMax)
	if !binary {
		return ndjson.Read(body, envelope, most)
	}
	l.counters.BinaryBatches.Add(1)
	return ndjson.ReadBatch(body, most)
}

// convert reads a body that is not NDJSON, and reruns x. Even a small one is read off the loop, because it can make
// megabytes of messages. The body stays as it is, since x may yet be forwarded to a new leader.
// Raw lines only have to be counted, which is done at once.
func (l *loop) convert(x *exchange) (_ reply, err error) {
	o := fileformat.Options{Format: x.args.format, TextColumns: string(x.args.textColumns), Dates: x.args.dates}
	if i := x.args.imported; i != nil {
		o.Columns, o.SkipLines = i.columns, i.skipLines
		o.Encoding = i.charset
	}
	contentType := string(x.req.ContentType)
	envelope, most := x.args.envelope, int(l.server.options.HTTP.BodyMax)
	if err := o.Check(envelope); err != nil {
		return reply{}, wire.ErrBadParameter.With("%v", err)
	}
	if o.Format == fileformat.Raw {
		if x.lines, err = ndjson.Raw(x.body); err != nil {
			return reply{}, err
		}
		return produceNDJSON(l, x)
	}
	return l.prepare(x, func(k detachedRequest) (err error) {
		k.lines, err = ndjson.Convert(k.body, contentType, o, envelope, most)
		k.Scope.Limit().Charge(now(), max(0, len(k.lines.Converted)-len(k.body)))
		return err
	})
}

// converts reports whether the parameters of a produce ask for more than NDJSON.
func (a *args) converts() bool {
	return a.format != fileformat.NDJSON || a.has(pTextColumns) || a.has(pDates) || a.imported != nil
}
