package record

// Sizes of the fixed parts, in bytes.
const (
	FrameHeaderBytes   = 64
	SectionHeaderBytes = 32
	RecordHeaderBytes  = 24
	DelayBytes         = 8 // a record's time of delivery, if it has one
	HeaderPrefixBytes  = 6
	align              = 8
)

// Limits of the encoding. They bound what a decoder accepts; package api has smaller ones.
const (
	FrameBytesMax = 64 << 20 // a frame, header included
	KeyBytesMax   = 64 << 10 // a record's key
	IdemBytesMax  = 1 << 10  // an idempotency key
	HeaderNameMax = 256      // bytes of a header's name

	// HeadersMax is the most headers that a client can give a record. Showing it as a CloudEvent compares each with
	// those before it, on a loop.
	HeadersMax = 1024
)
