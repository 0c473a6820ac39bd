package engine

import "encoding/binary"

// AppendCheckpoint encodes the shard's state: Capture and appendTo in one.
func (s *Shard) AppendCheckpoint(dst []byte) []byte {
	c := s.Capture()
	defer c.Release()
	return c.appendTo(dst)
}

// EncodeCheckpoint makes a checkpoint of the parts that AppendCheckpoint or Capture.appendTo gave, one of every shard.
func EncodeCheckpoint(parts [][]byte) []byte {
	le := binary.LittleEndian
	size := 12
	for _, p := range parts {
		size += 8 + len(p)
	}
	b := make([]byte, 0, size)
	b = le.AppendUint32(b, checkpointMagic)
	b = le.AppendUint32(b, checkpointVersion)
	b = le.AppendUint32(b, uint32(len(parts)))
	for _, p := range parts {
		b = le.AppendUint64(b, uint64(len(p)))
		b = append(b, p...)
	}
	return b
}

// Messages is how many may be read.
func (p *Partition) Messages() uint64 { return p.Next() - p.Floor() }
