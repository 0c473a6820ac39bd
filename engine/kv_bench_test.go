package engine

import (
	"encoding/binary"
	"fmt"
	"testing"

	"ayder/internal/record"
)

// BenchmarkKVPut is deciding, encoding and applying puts of 64 bytes, 64 in a batch.
func BenchmarkKVPut(b *testing.B) {
	for _, keys := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprint(keys), func(b *testing.B) {
			e := New(Config{})
			s, batch := e.Shard(0), record.NewBatch()
			var full, name []byte
			value := make([]byte, 64)
			bucket := KVBucketOf([]byte("bench"))
			index := uint64(0)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				name = scatteredKey(uint64(i%keys), name)
				full = AppendKVKey(full[:0], []byte("bench"), name[6:])
				if _, err := s.KV().Put(batch, bucket, full, value, KVOptions{}); err != nil {
					b.Fatal(err)
				}
				if i%64 == 63 {
					index++
					batch.Seal(record.Header{Index: index, Term: 1, TimeMs: 1}, 1)
					if err := s.Apply(batch.Frame()); err != nil {
						b.Fatal(err)
					}
					batch.Reset(1 << 20)
				}
			}
		})
	}
}

// scatteredKey returns the key numbered i. Successive ones are far apart in a tree.
func scatteredKey(i uint64, buf []byte) []byte {
	return binary.BigEndian.AppendUint64(append(buf[:0], "bench\x00user:"...), i*0x9e3779b97f4a7c15)
}
