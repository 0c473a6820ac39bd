package schema

import "ayder/query"

// Detect is the format for self-describing messages. A message that starts with Confluent's header is decoded with the
// schema registered under its id; any other is JSON.
func Detect(lookup Lookup) query.Format { return detectFormat{lookup: lookup} }

// DetectKeys is Detect for keys. Many of Kafka's 8-byte integers look like a header before three bytes of JSON, so
// those need a schema that is registered.
func DetectKeys(lookup Lookup) query.Format { return detectFormat{lookup: lookup, keys: true} }

// HasHeader reports whether a message may begin with Confluent's header.
func HasHeader(b []byte) bool { return len(b) >= confluentHeadBytes && b[0] == 0 }

type detectFormat struct {
	lookup Lookup
	keys   bool
}

func (f detectFormat) NewDecoder(paths []query.Path) query.Decoder {
	plain := query.JSONFormat().NewDecoder(paths)
	return &detectDecoder{
		Decoder: plain, plain: plain, format: f, paths: paths,
		byType: map[string]query.Decoder{}, byID: map[uint32]query.Decoder{},
	}
}

type detectDecoder struct {
	query.Decoder // of the message at hand
	format        detectFormat

	plain  query.Decoder
	paths  []query.Path
	byType map[string]query.Decoder
	byID   map[uint32]query.Decoder // only of registered schemas, so it is bounded
	lastID uint32
	last   query.Decoder // byID[lastID], or nil
}

var errNoHeader = undecodable("its first bytes name no schema")

// Decode implements query.Decoder.
func (d *detectDecoder) Decode(b []byte, dst []query.Value) error {
	d.Decoder = d.plain
	if HasHeader(b) {
		id, _, _ := confluentID(b)
		decoder, err := d.decoderOf(id)
		if err != nil {
			return err
		}
		if d.format.keys && len(b) == 8 && d.byID[id] == nil {
			return errNoHeader
		}
		d.Decoder = decoder
	}
	return d.Decoder.Decode(b, dst)
}

// decoderOf is the decoder for a schema's type. Behind an id that is not registered here there may still be JSON.
func (d *detectDecoder) decoderOf(id uint32) (query.Decoder, error) {
	if d.last != nil && d.lastID == id {
		return d.last, nil
	}
	if known := d.byID[id]; known != nil {
		d.lastID, d.last = id, known
		return known, nil
	}
	s, registered := d.format.lookup(id)
	if d.byType[s.Type] == nil {
		f, err := Compile(&query.Decode{Type: s.Type, Encoding: "confluent"}, d.format.lookup)
		if err != nil {
			return nil, undecodable("%v", err)
		}
		d.byType[s.Type] = f.NewDecoder(d.paths)
	}
	if registered {
		d.byID[id] = d.byType[s.Type]
	}
	return d.byType[s.Type], nil
}
