package record

import "errors"

// Decoding errors. Callers wrap them with the file and position.
var (
	ErrEmpty     = errors.New("no frame: zero bytes")               // the unwritten part of a segment
	errMagic     = errors.New("no frame: wrong magic")              // something that never was a frame
	errSize      = errors.New("bad frame: size out of range")       // less than a header, or beyond the input
	ErrChecksum  = errors.New("bad frame: checksum mismatch")       // damaged, torn, or of another segment
	ErrMalformed = errors.New("bad frame: payload does not decode") // checksum is right: a bug or a newer version
)
