package record

// Omit is what the reader of some records can do without. Each includes those before it.
type Omit uint8

const (
	OmitNothing Omit = iota
	// OmitHeaders leaves a record its time, key and value, and a section no FrameMs.
	OmitHeaders
	// OmitValues lets {} stand for any value that is valid JSON. So a query still finds which messages it cannot use.
	OmitValues
	// OmitKeys leaves nothing else but the time.
	OmitKeys
)
