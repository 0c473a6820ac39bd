package result

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Delivery is the time from when messages were due until a consumer had them.
type Delivery struct {
	Percentiles
	// Histogram is in HdrHistogram's compressed form. A far percentile needs the messages of many turns.
	Histogram string `json:"histogram"`
}

// waitMax is longer than any turn.
const waitMax = time.Hour

// histogramOf keeps two digits, as many as the pages show.
func histogramOf(waits []time.Duration) *hdrhistogram.Histogram {
	h := hdrhistogram.New(1, int64(waitMax), 2)
	for _, wait := range waits {
		_ = h.RecordValue(int64(min(max(wait, 0), waitMax))) // which fails only outside that range
	}
	return h
}

// OfWaits summarises single times.
func OfWaits(waits []time.Duration) Percentiles { return Of(histogramOf(waits)) }

// NewDelivery summarises the waits of one turn.
func NewDelivery(waits []time.Duration) (*Delivery, error) {
	h := histogramOf(waits)
	encoded, err := h.Encode(hdrhistogram.V2CompressedEncodingCookieBase)
	return &Delivery{Of(h), string(encoded)}, err
}

// MergeDeliveries summarises the messages of all turns together.
func MergeDeliveries(turns []*Result) (Percentiles, error) {
	all := histogramOf(nil)
	for _, turn := range turns {
		h, err := hdrhistogram.Decode([]byte(turn.Delivery.Histogram))
		if err != nil {
			return Percentiles{}, err
		}
		all.Merge(h)
	}
	return Of(all), nil
}
