package tier

import (
	"context"
	"fmt"
	"io"
	"strings"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/engine"
	"ayder/internal/record"
)

// Check verifies a store against the log of a server that is not running. It changes nothing.
type Check struct {
	Store    objstore.Store
	State    *engine.Engine
	Log      broker.SectionReader
	Progress func(files, bytes uint64) // is called after each file

	files, bytes, bad uint64
}

// Run decodes every file that has a needed message, and prints a line for each that has a problem. An error means that
// it could not find out.
func (c *Check) Run(ctx context.Context, out io.Writer) (sound bool, err error) {
	source := fileSource{ctx, c.Store, fileBytesMax, func(verb, path string, err error) error {
		if err != nil {
			return fmt.Errorf("cannot %s %s: %w", verb, path, err)
		}
		return nil
	}}
	decode := func(uint32, uint64, uint64, *record.Record) error { return nil }
	for m := range c.State.Manifests() {
		needed := neededFloors(c.State, m)
		err := c.eachEntry(m, func(f *engine.TierFile) error {
			if needed.cover(f) {
				return nil
			}
			defer func() { c.Progress(c.files, c.bytes) }()
			c.files++
			file, problem, err := source.verify(c.State, m, f, decode)
			if problem != "" {
				c.bad++
				_, err = fmt.Fprintln(out, describeFile(f, problem, isOnlyCopy(m, needed, f)).line(m))
			} else if err == nil {
				c.bytes += uint64(file.size)
			}
			return err
		})
		if err != nil {
			return false, fmt.Errorf("topic %s: %w", m.Name, err)
		}
	}
	_, err = fmt.Fprintf(out, "tier store: %d of %d files are sound, with %d bytes\n", c.files-c.bad, c.files, c.bytes)
	return c.bad == 0, err
}

// eachEntry is entries.each without a broker.
func (c *Check) eachEntry(m *engine.Manifest, visit func(*engine.TierFile) error) error {
	s := engine.ManifestStream(m.Topic)
	for number := c.State.SkipGaps(s, m.First); number < m.Next; number = c.State.SkipGaps(s, number+1) {
		f, err := broker.ReadManifestEntry(c.Log, s, number)
		if err != nil {
			return fmt.Errorf("the list of files: %w", unreadable(number, err))
		}
		if err := visit(f); err != nil {
			return err
		}
	}
	return nil
}

func (f MissingFile) line(m *engine.Manifest) string {
	var offsets []string
	for _, r := range f.Offsets {
		offsets = append(offsets, r.String())
	}
	remedy := "the log still has them"
	if f.OnlyCopy {
		remedy = "it is the only copy"
	}
	return fmt.Sprintf("%s: %s, with %s; %s", f.Problem, pathOf(m, f.Name), strings.Join(offsets, ", "), remedy)
}
