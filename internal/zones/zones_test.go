package zones

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"flag"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

var update = flag.Bool("update", false, "write testdata/digests.txt")

// Neither new data nor a new toolchain may change a zone unnoticed.
func TestZonesAreThoseOfTheirVersion(t *testing.T) {
	const path = "testdata/digests.txt"
	got := Version + "\n"
	for _, name := range Names() {
		got += name + " " + Find([]byte(name)).Digest() + "\n"
	}
	want, err := os.ReadFile(path)
	testkit.Must(t, err)
	switch {
	case got == string(want):
	case !*update || bytes.HasPrefix(want, []byte(Version+"\n")):
		t.Error("the zones have changed: see the package's documentation")
	default:
		testkit.Must(t, os.WriteFile(path, []byte(got), 0o644))
	}
}

func TestPeriodsAreThoseOfPackageTime(t *testing.T) {
	rng := testkit.Random(t)
	files := tar.NewReader(must(gzip.NewReader(bytes.NewReader(archive))))
	for _, name := range Names() {
		must(files.Next())
		zone := Find([]byte(strings.ToUpper(name)))
		location := must(time.LoadLocationFromTZData(name, must(io.ReadAll(files))))
		for _, year := range []int{1, 1890, 1940, 1970, 2000, 2020, 2080, 2095, 2495, 2895, 9990, 270_000} {
			ms := time.Date(year, 1, 1+rng.IntN(3650), 0, 0, 0, 0, time.UTC).UnixMilli()
			p := zone.At(ms)
			has := func(ms int64) bool { return offsetMs(time.UnixMilli(ms).In(location)) == p.OffsetMs }
			wrong := ms < p.FromMs || ms >= p.UntilMs || !has(ms)
			if p.FromMs > -1<<63 {
				wrong = wrong || !has(p.FromMs) || has(p.FromMs-1)
			}
			if p.UntilMs < 1<<63-1 {
				wrong = wrong || !has(p.UntilMs-1) || has(p.UntilMs)
			}
			if wrong {
				t.Fatalf("%s at %d: %+v", name, ms, p)
			}
		}
	}
}

func TestLocalTimesAroundChanges(t *testing.T) {
	const layout = "2006-01-02 15:04"
	for _, c := range []struct{ zone, local, instant, reaches string }{
		{"Europe/Berlin", "2024-03-31 01:59", "2024-03-31 00:59", "2024-03-31 00:59"},
		{"Europe/Berlin", "2024-03-31 02:30", "2024-03-31 01:30", "2024-03-31 01:00"},
		{"Europe/Berlin", "2024-10-27 02:00", "2024-10-27 01:00", "2024-10-27 00:00"},
		{"Europe/Berlin", "2024-10-27 03:00", "2024-10-27 02:00", "2024-10-27 02:00"},
		{"Pacific/Apia", "2011-12-30 12:00", "2011-12-30 22:00", "2011-12-30 10:00"}, // the whole day was skipped
	} {
		zone, local := Find([]byte(c.zone)), must(time.Parse(layout, c.local)).UnixMilli()
		shown := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(layout) }
		instant, reaches := shown(zone.Instant(local)), shown(zone.Reaches(local))
		if instant != c.instant || reaches != c.reaches {
			t.Errorf("%v: got %s and %s", c, instant, reaches)
		}
	}
}

func TestOnlyZonesAreFound(t *testing.T) {
	for _, name := range []string{"", "Local", "localtime", "Europe", "../UTC", strings.Repeat("x", 100)} {
		if Find([]byte(name)) != nil {
			t.Errorf("%q is a zone", name)
		}
	}
}
