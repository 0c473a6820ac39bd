package client

import "net/http"

// batchesHeldMin is how many grown batches fit a producer's memory, so that they still overlap.
const batchesHeldMin = 3

// batchSize is the limit of a producer's next batch, before compression.
//
// Each partition's row is compressed alone, and a default batch for a hundred partitions has only a few messages in
// each. Those take half as many bytes again, on the wire and on disk. So such a batch may grow, for as long as its
// request stays within BatchBytes, which is chosen to pass proxies.
type batchSize struct {
	bytes int
	grows bool // the program has left BatchBytes to the library, and no request was too large
}

// adjust is told how a batch has ended.
func (s *batchSize) adjust(o ProducerOptions, q *Request, offer rowOffer, err error) {
	s.grows = s.grows && !isTooLarge(err) && !q.trial.tooLarge
	s.bytes = o.BatchBytes
	if sent := q.trial.rowBytes; s.grows && err == nil && sent > 0 && q.batch.keyed && o.Partition == nil {
		aim := o.BatchBytes - o.BatchBytes/64 // The next may compress a little worse.
		fits := int(int64(aim) * int64(q.batch.lineBytes) / int64(sent))
		held := min(o.InFlight, inFlightDefault) * o.BatchBytes / batchesHeldMin
		s.bytes = max(s.bytes, min(fits, held, offer.partitions*shareBytesEnough, offer.bytesMax))
	}
}

// errNeedsHalving has the producer divide a batch, as a server's refusal would. No program sees it.
var errNeedsHalving = &Error{Status: http.StatusRequestEntityTooLarge, Message: "the batch does not compress enough"}

// needsHalving reports whether q is an attempt of a grown batch that exceeds BatchBytes, and can still be halved. If it
// left and got no response, it could not be any more, and a proxy's limit would make it fail.
func (q *Request) needsHalving() bool {
	return q.grownFrom > 0 && len(q.Body) > q.grownFrom && q.uncertainAt.IsZero()
}
