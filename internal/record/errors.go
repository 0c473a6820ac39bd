package record

import "errors"

// What decoding can find wrong. Callers wrap them with file and position.
var (
	ErrEmpty     = errors.New("no frame: zero bytes")               // where a zero-filled segment has not been written yet
	errMagic     = errors.New("no frame: wrong magic")              // something that never was a frame
	errSize      = errors.New("bad frame: size out of range")       // smaller than a header, or beyond the bytes at hand
	ErrChecksum  = errors.New("bad frame: checksum mismatch")       // damaged, torn, or of another segment
	ErrMalformed = errors.New("bad frame: payload does not decode") // correct checksum, impossible content: a bug or a newer version
)
