package kafka

import (
	"ayder/broker"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

// zstdFetchVersionMin is the first version of Fetch whose clients may know zstd.
const zstdFetchVersionMin = 10

// keepCompressed returns a reader that leaves those batches compressed which the client can get as they are.
//
// A batch that begins before the wanted offset is expanded, because its first records may have been deleted. So is one
// that exceeds the client's limits, or it could be sent only at the front of an answer.
func (f *fetch) keepCompressed(reader broker.Reader, r *read) broker.Reader {
	if !f.conn.loop.server.options.CompressedFetch {
		return reader
	}
	return broker.KeepCompressed(reader, func(sec record.Section) bool {
		c, _ := sec.Compressed()
		return sec.Base >= r.offset && sec.Base+uint64(sec.Count) <= r.stats.Next &&
			len(c.Data)+recordbatch.OverheadBytes <= min(int(r.maxBytes), f.maxBytes) &&
			(recordbatch.Codec(c.Codec) != recordbatch.Zstd || f.header.version >= zstdFetchVersionMin)
	})
}

// addCompressed reports whether a whole batch has fitted. See collectFrom for ends.
func (f *fetch) addCompressed(w *recordbatch.Writer, r *read, ends [3]int, sec *record.Section) bool {
	c, _ := sec.Compressed()
	end := ends[2]
	if f.messages == 0 {
		end, f.first = ends[0], len(w.Out)+len(c.Data)+recordbatch.OverheadBytes
	} else if len(w.Out) == r.from {
		end = ends[1]
	}
	if f.first > ends[0] || !w.AddCompressed(sec.Base, &c, end) {
		return false
	}
	f.messages += c.Count
	f.payload += c.PayloadBytes
	return true
}

// takesWholeSections reports whether a partition may exceed its share of the answer to finish a section, which might
// otherwise be decompressed again for each piece. Only a session puts those that are left out first in the next answer.
func (f *fetch) takesWholeSections() bool {
	return f.session != nil && f.conn.loop.server.broker.Engine().CompressedInUse()
}
