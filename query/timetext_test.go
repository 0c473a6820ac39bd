package query

import (
	"bytes"
	"testing"
	"time"

	"ayder/internal/codec"
)

var writtenTimes = map[string]string{
	"2024-03-10":                           "2024-03-10T00:00:00Z",
	"2024-03-10 08:00:00":                  "2024-03-10T08:00:00Z",
	"2024-03-10T08:00":                     "2024-03-10T08:00:00Z",
	"2024-03-10t08:00:00.5z":               "2024-03-10T08:00:00.5Z",
	"2024-03-10T08:00:00.000+0100":         "2024-03-10T07:00:00Z",
	"2024-03-10 08:00:00,123 -0530":        "2024-03-10T13:30:00.123Z",
	"2024-03-10 08:00:00+01":               "2024-03-10T07:00:00Z",
	"2024-03-10 08:00:00 UTC":              "2024-03-10T08:00:00Z",
	"2024-03-10T08:00+01:00[Europe/Paris]": "2024-03-10T07:00:00Z",
	"2016-12-31T23:59:60Z":                 "2016-12-31T23:59:59.999999999Z",
	"0001-01-01T00:00:00Z":                 "0001-01-01T00:00:00Z",
	"9999-12-31T23:59:59.9999999999Z":      "9999-12-31T23:59:59.999999999Z",
	"2024-02-29":                           "2024-02-29T00:00:00Z",

	"2023-02-29": "", "2024-00-10": "", "2024-13-01": "", "2024-03-00": "", "2024-03-10T": "", "2024-03-10-a": "",
	"2024-03-10T24:00:00Z": "", "2024-03-10T08:00:61Z": "", "2024-03-10T08:00:00.Z": "", "2024-03-10T08:00:00+1": "",
	"2024-03-10 08:00:00 CET": "", "2024-03-10T08:00[Europe/Paris]": "", "20x4-03-10": "",
}

func TestTimesAsPeopleWriteThem(t *testing.T) {
	for text, want := range writtenTimes {
		if v, ok := parseTime([]byte(text)); ok != (want != "") || (ok && string(v.appendTime(nil)) != want) {
			t.Errorf("%s: %s %v, want %q", text, v.appendTime(nil), ok, want)
		}
	}
}

// FuzzValueTexts reads times as package time does, and brings any string back from a key as it was.
func FuzzValueTexts(f *testing.F) {
	for text := range writtenTimes {
		f.Add([]byte(text))
	}
	for _, text := range []string{"7\xff\xf9", "7\xff\xf9\xff\xf8", "1.5s\xff\xfa", "2024-03-10\xff\xfb", "x\xff\xf8"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		got, ok := parseTime(text)
		if want, err := time.Parse(time.RFC3339, string(text)); err == nil && len(text) <= timeBytesMax {
			if !ok || got.Order(TimeAt(want.Unix(), int64(want.Nanosecond()))) != 0 {
				t.Errorf("%s: %s %v", text, got.appendTime(nil), ok)
			}
		}
		r := codec.NewReader(appendKey(nil, StringValue(text)))
		if v := readValue(&r); v.kind != String || !bytes.Equal(v.text, text) {
			t.Errorf("%q comes back as %+v", text, v)
		}
	})
}

func TestTheUsualTimesAreReadLikeAllOthers(t *testing.T) {
	check := func(text []byte) {
		r := timeReader{left: text}
		want, isTime := r.afterYear(r.number("", 4, 9999))
		if got, ok := parseTime(text); ok != isTime || (ok && (got.Order(want) != 0 || got.variant != want.variant)) {
			t.Fatalf("%q: %+v %v, want %+v %v", text, got, ok, want, isTime)
		}
	}
	for _, text := range []string{"2024-02-28T23:59:50.123Z", "0001-12-30 10:00:00", "1900-03-01T08:00:00.5+01:00"} {
		for i := range len(text) {
			check([]byte(text[:i]))
			for c := range 256 {
				changed := []byte(text)
				changed[i] = byte(c)
				check(changed)
			}
		}
	}
	for at := time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC); at.Year() <= 9999; at = at.Add(97*24*time.Hour + 987654321987) {
		check(at.AppendFormat(nil, time.RFC3339Nano))
	}
}
