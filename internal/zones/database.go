// Package zones has the time zones of SQL. A replay must give the same rows on every node, so they come from one copy
// of IANA's Time Zone Database in this package, and never from the machine or the Go toolchain. That database is in the
// public domain: https://www.iana.org/time-zones.
//
// To update it, run update.sh, set Version, and run go test -update. The diff of testdata/digests.txt then shows which
// zones have changed. List them in the changelog: the state of a pipeline names the Digest of its zones, or the Version
// if they come from a column, and is not loaded with other rules. Such a pipeline stops until its open windows are
// discarded and built again from the log. No name may be removed, because stored statements have it.
package zones

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	_ "embed"
	"io"
	"strings"
	"sync"
	"time"
)

// Version is IANA's name for the release in tzdata.tar.gz.
const Version = "2026f"

// NameBytesMax is more than any zone's name has.
const NameBytesMax = 40

//go:embed tzdata.tar.gz
var archive []byte

// database makes each zone when it is first used.
type database struct {
	names  []string
	byName map[string]func() *Zone // in lower case
}

var embedded = sync.OnceValue(func() database {
	d := database{byName: map[string]func() *Zone{}}
	files := tar.NewReader(must(gzip.NewReader(bytes.NewReader(archive))))
	for {
		header, err := files.Next()
		if err == io.EOF {
			return d
		}
		name, data := must(header, err).Name, must(io.ReadAll(files))
		d.names = append(d.names, name)
		d.byName[strings.ToLower(name)] = sync.OnceValue(func() *Zone {
			return newZone(must(time.LoadLocationFromTZData(name, data)))
		})
	}
})

func must[T any](v T, err error) T {
	if err != nil {
		panic("bug: the embedded time zones are damaged: " + err.Error())
	}
	return v
}

// Names lists all zones, sorted. The list must not be changed.
func Names() []string { return embedded().names }

// Find returns the zone of that name, in any case, or nil. It allocates only the first time.
func Find(name []byte) *Zone {
	var lower [NameBytesMax]byte
	if len(name) > len(lower) {
		return nil
	}
	for i, c := range name {
		if c >= 'A' && c <= 'Z' {
			c += 'a' - 'A'
		}
		lower[i] = c
	}
	if zone := embedded().byName[string(lower[:len(name)])]; zone != nil {
		return zone()
	}
	return nil
}
