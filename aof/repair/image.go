package repair

import (
	"bytes"

	"ayder/aof"
	"ayder/aof/internal/format"
)

// CheckpointPayload verifies a copy of the checkpoint at index that is in memory.
func CheckpointPayload(b []byte, index uint64) ([]byte, error) {
	return format.ReadCheckpoint(imageFS{b: b}, "", index)
}

// VerifySegmentHeader verifies the beginning of a segment's copy that is in memory.
func VerifySegmentHeader(b []byte, name string) error {
	_, err := format.ReadSegmentHeader(image{b: b}, name)
	return err
}

// imageFS can only open a file, which is always the same.
type imageFS struct {
	aof.FS
	b []byte
}

func (f imageFS) Open(string, aof.Mode) (aof.File, error) { return image{b: f.b}, nil }

// image is a file that can only be read.
type image struct {
	aof.File
	b []byte
}

func (f image) ReadAt(p []byte, off int64) (int, error) { return bytes.NewReader(f.b).ReadAt(p, off) }
func (f image) Size() (int64, error)                    { return int64(len(f.b)), nil }
func (image) Close() error                              { return nil }
