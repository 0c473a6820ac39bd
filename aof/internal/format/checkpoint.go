package format

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"ayder/aof/internal/disk"
)

// A checkpoint is the owner's state as of some index, opaque to the log. It is one file, written under a temporary
// name, synced and renamed, followed by a directory sync. The two newest readable ones are kept, so recovery can fall
// back to the older one at the cost of a longer replay.
//
//	 0 magic "AYDERCKP" | 8 version u32 | 12 crc32c of bytes 16 … 63 | 16 index u64 | 24 payload size u64
//	32 crc32c of the payload u32 | 36 term u32 | 40 log id [16] | 56 reach u64 | 64 payload
//
// The owner keeps running while it encodes its state, so parts of it may reflect later indexes; reach is an upper bound
// on those. A full replay can ignore it, but a backup restored to an earlier point cannot.

const (
	checkpointMagic       = "AYDERCKP"
	checkpointHeaderBytes = 64
)

// CheckpointInfo is what a checkpoint's header says.
type CheckpointInfo struct {
	Index, Reach uint64
	Term         uint32 // of the frame at Index; 0: not recorded
	Log          LogID
	ID           string // see FileID

	payloadBytes uint64
	payloadCRC   uint32
}

// FileBytes is the size that the file must have.
func (c *CheckpointInfo) FileBytes() int64 { return checkpointHeaderBytes + int64(c.payloadBytes) }

// EncodeCheckpointHeader returns what precedes payload in the file.
func EncodeCheckpointHeader(index, reach uint64, payload []byte, id LogID) []byte {
	c := CheckpointInfo{Index: index, Reach: reach, Log: id}
	c.payloadBytes, c.payloadCRC = uint64(len(payload)), updateCRC(0, payload)
	return c.Header()
}

// Header encodes c.
func (c *CheckpointInfo) Header() []byte {
	b := make([]byte, checkpointHeaderBytes)
	le := binary.LittleEndian
	copy(b, checkpointMagic)
	le.PutUint32(b[8:], formatVersion)
	le.PutUint64(b[16:], c.Index)
	le.PutUint64(b[24:], c.payloadBytes)
	le.PutUint32(b[32:], c.payloadCRC)
	le.PutUint32(b[36:], c.Term)
	copy(b[40:], c.Log[:])
	le.PutUint64(b[56:], c.Reach)
	le.PutUint32(b[12:], crc32.Checksum(b[16:], castagnoli))
	return b
}

// decodeCheckpointHeader verifies the header at the start of b.
func decodeCheckpointHeader(b []byte) (c CheckpointInfo, err error) {
	le := binary.LittleEndian
	switch {
	case len(b) < checkpointHeaderBytes || !bytes.HasPrefix(b, []byte(checkpointMagic)):
		return c, fmt.Errorf("%w: no checkpoint header", disk.ErrDamaged)
	case le.Uint32(b[12:]) != crc32.Checksum(b[16:checkpointHeaderBytes], castagnoli):
		return c, fmt.Errorf("%w: checksum mismatch in the checkpoint's header", disk.ErrDamaged)
	case le.Uint32(b[8:]) != formatVersion:
		return c, fmt.Errorf("%w: checkpoint format %d", ErrVersion, le.Uint32(b[8:]))
	}
	return CheckpointInfo{
		Index: le.Uint64(b[16:]), Reach: le.Uint64(b[56:]), Log: LogID(b[40:56]), ID: checkpointID(le.Uint32(b[12:])),
		payloadBytes: le.Uint64(b[24:]), payloadCRC: le.Uint32(b[32:]), Term: le.Uint32(b[36:]),
	}, nil
}

// decodeCheckpoint verifies a whole checkpoint file.
func decodeCheckpoint(b []byte) (index uint64, payload []byte, err error) {
	c, err := decodeCheckpointHeader(b)
	if err != nil {
		return 0, nil, err
	}
	payload = b[checkpointHeaderBytes:]
	if err := c.verifyPayload(int64(len(payload)), crc32.Checksum(payload, castagnoli)); err != nil {
		return 0, nil, err
	}
	return c.Index, payload, nil
}

func (c *CheckpointInfo) verifyPayload(size int64, crc uint32) error {
	if c.payloadBytes != uint64(size) || c.payloadCRC != crc {
		return fmt.Errorf("%w: checksum mismatch in the checkpoint's payload", disk.ErrDamaged)
	}
	return nil
}

// ReadCheckpointHeader verifies only the header.
func ReadCheckpointHeader(f disk.File) (CheckpointInfo, error) {
	b := make([]byte, checkpointHeaderBytes)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return CheckpointInfo{}, err
	}
	return decodeCheckpointHeader(b[:n])
}

// ReadCheckpoint returns the verified payload of the checkpoint at index.
func ReadCheckpoint(fsys disk.FS, path string, index uint64) ([]byte, error) {
	b, err := disk.ReadFile(fsys, path)
	if err != nil {
		return nil, err
	}
	at, payload, err := decodeCheckpoint(b)
	if err != nil {
		return nil, err
	}
	return payload, verifyCheckpointName(index, at)
}

// VerifyCheckpoint verifies the checkpoint at index, which may be larger than memory.
func VerifyCheckpoint(fsys disk.FS, path string, index uint64) (c CheckpointInfo, err error) {
	f, err := fsys.Open(path, disk.ReadOnly)
	if err != nil {
		return c, err
	}
	defer f.Close()
	defer disk.DropCache(f)
	return ScanCheckpoint(f, index, nil)
}

func verifyCheckpointName(named, at uint64) error {
	if named != at {
		return fmt.Errorf("%w: name says index %d, contents say %d", disk.ErrDamaged, named, at)
	}
	return nil
}
