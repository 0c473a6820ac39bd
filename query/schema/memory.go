package schema

import (
	"unsafe"

	"google.golang.org/protobuf/types/descriptorpb"
)

// What compiled schemas take on the heap, about, besides their texts.
const (
	avroTypeBytes   = 220
	avroFieldBytes  = 100
	avroSymbolBytes = 80
	avroLibFactor   = 6 // times as much with the library's schema

	protoFileBytes    = 2000
	protoMessageBytes = 2200
	protoFieldBytes   = 750
	protoSymbolBytes  = 300

	planPlaceBytes    = 16
	decompressorBytes = 64 << 10
	protoValueBytes   = 100 // in the library's tree of a message
)

func (t *avroType) memoryBytes() int {
	return avroTypeBytes + len(t.fields)*avroFieldBytes + len(t.symbols)*avroSymbolBytes
}

// MemoryBytes implements query.Format.
func (f *avroFormat) MemoryBytes() (n int) {
	if f.writer != nil {
		n = f.writer.bytes
	}
	if f.encoding == "json" {
		n *= avroLibFactor
	}
	if f.reader != nil && f.reader != f.writer {
		n += f.reader.bytes
	}
	return n
}

// MemoryBytes implements query.Decoder.
func (d *avroDecoder) MemoryBytes() int {
	x := &d.resolver
	return d.compiledBytes + (d.plans.size+x.matches.steps)*planPlaceBytes + cap(d.binary) + cap(x.out) +
		d.walk.memoryBytes() + x.in.memoryBytes()
}

func (w *avroWalk) memoryBytes() int {
	r := &w.renderer
	return cap(w.text) + cap(r.scratch) + cap(r.unsorted) + cap(r.pairs)*int(unsafe.Sizeof(avroPair{}))
}

// MemoryBytes implements query.Decoder.
func (d *avroFileDecoder) MemoryBytes() int {
	n := d.avroDecoder.MemoryBytes() + d.unpacked.Cap() + cap(d.records)*int(unsafe.Sizeof([]byte{}))
	if d.inflater != nil || d.zstd != nil {
		n += decompressorBytes + d.unpacked.Cap() // its window
	}
	return n
}

func protoSetBytes(set *descriptorpb.FileDescriptorSet) (n int) {
	for _, f := range set.File {
		n += protoFileBytes + protoTypesBytes(f.MessageType, f.EnumType)
	}
	return n
}

func protoTypesBytes(messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto) (n int) {
	for _, m := range messages {
		n += protoMessageBytes + len(m.Field)*protoFieldBytes + protoTypesBytes(m.NestedType, m.EnumType)
	}
	for _, e := range enums {
		n += (1 + len(e.Value)) * protoSymbolBytes
	}
	return n
}

// MemoryBytes implements query.Format.
func (f *protoFormat) MemoryBytes() int {
	if f.reader == nil {
		return 0
	}
	return f.reader.bytes
}

// MemoryBytes implements query.Decoder.
func (d *protoDecoder) MemoryBytes() int {
	n := d.compiledBytes + d.planned*planPlaceBytes + cap(d.walk.text)
	if d.made != nil { // its texts are copies, and so are those that were picked from it
		n += 2*len(d.message) + max(d.walk.values+d.tree.values, len(d.message)/8)*protoValueBytes
	}
	return n
}

// MemoryBytes implements query.Format.
func (confluentJSON) MemoryBytes() int { return 0 }

// MemoryBytes implements query.Format.
func (detectFormat) MemoryBytes() int { return 0 }

// MemoryBytes implements query.Decoder.
func (d *detectDecoder) MemoryBytes() int {
	n := d.plain.MemoryBytes()
	for _, decoder := range d.byType {
		n += decoder.MemoryBytes()
	}
	return n
}
