package parquetfile

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"ayder/internal/record"
	"ayder/test/testkit"
)

// wideMessages fill two pages with parts that do not compress. Their times jump, so that column has a twin.
func wideMessages() (all []message) {
	random := rand.NewChaCha8([32]byte{})
	for i := range uint64(100) {
		noise := make([]byte, 3000)
		_, _ = random.Read(noise)
		all = append(all, message{0, i, someMs, record.Record{
			TimeMs: someMs + i%2<<30, HasKey: true, Key: noise[:1000],
			Value: fmt.Appendf(nil, `"%x"`, noise[1000:2000]), Headers: headers("h", string(noise[2000:])),
		}})
	}
	return all
}

func TestAPrefixHasWhatIsNotOmitted(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*record.Record)
		most   record.Omit
	}{
		"JSON":        {func(*record.Record) {}, record.OmitKeys},
		"no JSON":     {func(m *record.Record) { m.Value = []byte(`{"a":`) }, record.OmitHeaders},
		"empty":       {func(m *record.Record) { m.Value = nil }, record.OmitHeaders},
		"a tombstone": {func(m *record.Record) { m.Value, m.Null = nil, true }, record.OmitHeaders},
		"exact":       {func(m *record.Record) { m.TimeMs = timeMaxMs + 1 }, record.OmitNothing},
	} {
		all := wideMessages()
		c.change(&all[50].Record)
		file := encode(t, Limits{}, all)
		f, err := ReadFooter(testName, file, int64(len(file)))
		testkit.Must(t, err)
		for omit := record.OmitHeaders; omit <= record.OmitKeys; omit++ {
			g, how := f.Prefix(0, omit), Decoding{SectionBytes: groupBytesMax, Step: func() {}, Omit: omit}
			data := bytes.Clone(file[g.Start : g.Start+g.Size])
			sections, err := f.Decode(0, data, testTopic, how)
			if err != nil || g.Omits != min(omit, c.most) {
				t.Fatalf("%s: asked to omit %d, it omits %d: %v", name, omit, g.Omits, err)
			}
			var want []byte
			for _, m := range all {
				want = without(m.Record, g.Omits).AppendTo(want)
			}
			if len(sections) != 1 || !bytes.Equal(sections[0].Body, want) {
				t.Errorf("%s: omitting %d gives other messages", name, omit)
			}
			data[len(data)-1] ^= 1
			if _, err := f.Decode(0, data, testTopic, how); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s: omitting %d, damage gives %v", name, omit, err)
			}
		}
	}
}

func without(m record.Record, omit record.Omit) *record.Record {
	if omit >= record.OmitHeaders {
		m.Headers = nil
	}
	if omit >= record.OmitValues {
		m.Value = []byte("{}")
	}
	if omit >= record.OmitKeys {
		m.HasKey, m.Key = false, nil
	}
	return &m
}

func TestAFileWithoutPrefixesIsReadWhole(t *testing.T) {
	file := golden(t)
	f, err := ReadFooter(testName, file, int64(len(file)))
	testkit.Must(t, err)
	for i, g := range f.Groups {
		if f.Prefix(i, record.OmitKeys) != (Prefix{Group: g}) {
			t.Errorf("%+v", g)
		}
	}
}
