package repair

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"

	"ayder/aof"
	"ayder/aof/internal/disk"
	"ayder/aof/internal/format"
	"ayder/internal/record"
	"ayder/internal/recordbatch"
)

// Dump prints the log in dir, including data after damage: one line for each segment, frame, section and record, with
// every field named so that scripts can grep. It changes nothing and takes no lock, so on a log in use the newest
// frames may be missing.
func Dump(w io.Writer, fsys aof.FS, dir string) (err error) {
	fsys = &disk.TolerantFS{FS: fsys}
	d := &dumper{w: bufio.NewWriter(w)}
	defer func() { err = errors.Join(err, d.w.Flush()) }()
	v, err := format.ReadInventory(fsys, dir, d.bad)
	if err != nil {
		return fmt.Errorf("aof: dump %s: %w", dir, err)
	}
	for _, s := range slices.Concat(v.Segments, v.Superseded, v.Spares) {
		if err := d.segment(fsys, s); err != nil {
			return fmt.Errorf("aof: dump %s: %w", s.Path(), err)
		}
	}
	return nil
}

type dumper struct {
	w *bufio.Writer
}

func (d *dumper) bad(err error) error {
	var damage *aof.Damage
	if !errors.As(err, &damage) {
		return err
	}
	_, err = fmt.Fprintln(d.w, damage)
	return err
}

func (d *dumper) segment(fsys aof.FS, s *format.Segment) error {
	f, err := fsys.Open(s.Path(), aof.ReadOnly)
	if err != nil {
		return err
	}
	defer f.Close()
	fmt.Fprintf(d.w, "segment %s size %d seed %016x sequence %d log %x\n", s.Path(), s.Size, s.Seed, s.Sequence, s.Log)
	if s.Rewritten() {
		x := s.Extent
		fmt.Fprintf(d.w, "  rewritten: covers indexes %d to %d, holds %d frames up to byte %d\n",
			x.First, x.Last, x.Frames, x.End)
	}
	if s.Cold() {
		fmt.Fprintf(d.w, "  compressed to %d bytes\n", s.Stored)
	}
	walker := s.Walk(f)
	for {
		f, ok, err := walker.Sweep()
		if err != nil || !ok {
			return err
		}
		if walker.Reason != nil && !errors.Is(walker.Reason, record.ErrEmpty) {
			fmt.Fprintf(d.w, "  byte %d: %v\n", walker.From, walker.Reason)
		}
		d.frame(&f)
	}
}

func (d *dumper) frame(f *format.Frame) {
	fmt.Fprintf(d.w, "  byte %d index %d term %d time %d durable %d staged %d kind %d sections %d size %d\n",
		f.Pos, f.Index, f.Term, f.TimeMs, f.Durable, f.Staged, f.Kind, f.Sections, f.Size)
	it := f.Iter()
	for sec, ok := it.Next(); ok; sec, ok = it.Next() {
		fmt.Fprintf(d.w, "    section +%d type %d flags %d stream %d/%d base %d count %d body %d\n",
			sec.Pos, sec.Type, sec.Flags, sec.Stream.Topic, sec.Stream.Partition, sec.Base, sec.Count, len(sec.Body))
		d.records(&sec)
	}
	if err := it.Err(); err != nil {
		fmt.Fprintf(d.w, "    %v\n", err)
	}
}

func (d *dumper) records(sec *record.Section) {
	if c, ok := sec.Compressed(); ok {
		fmt.Fprintf(d.w, "      compressed: codec %d data %d plain %d\n", c.Codec, len(c.Data), sec.PlainBytes())
	}
	plain, err := recordbatch.Expand(*sec, nil)
	if err != nil {
		fmt.Fprintf(d.w, "      %v\n", err)
	}
	it := plain.Records()
	for n := sec.Base; ; n++ {
		rec, ok := it.Next()
		if !ok {
			return
		}
		v := rec.Value[:min(len(rec.Value), dumpValueBytes)]
		fmt.Fprintf(d.w, "      offset %d time %d key %q idem %q headers %d value %d %q\n",
			n, rec.TimeMs, rec.Key, rec.Idem, len(rec.Headers), len(rec.Value), v)
	}
}

const dumpValueBytes = 64 // shown of each value
