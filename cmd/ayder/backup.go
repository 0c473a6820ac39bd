package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"ayder/backup"
	"ayder/backup/archive"
	"ayder/server/config"
)

// restoreTool restores a data directory from a backup, or lists what can be restored.
func restoreTool() *dirTool {
	t := newTool("restore", "DEST [DATA_DIR]",
		"Restore a data directory from a backup or s3://BUCKET/PREFIX, up to its end, an index or a time; "+
			"without DATA_DIR, list what can be restored")
	index := t.flags.Uint64("index", 0, "restore up to this log `index`")
	at := t.flags.String("time", "", "restore up to this `time`, like 2026-01-02T15:04:05.678Z")
	compress := t.flags.Bool("compress", false, "compress old segments as they are written, to need less disk")
	access := config.BackupFlags(t.flags)
	t.run = func(args []string) (int, error) {
		var place *archive.Archive
		if len(args) > 0 && archive.IsArchive(args[0]) {
			b, err := access(os.Getenv)
			if err == nil {
				place, err = archive.Open(b.Location(args[0]), b.KeyFile)
			}
			if err != nil {
				return 0, usageError{err}
			}
		}
		switch listing := len(args) == 1 && !t.flags.Changed("index") && !t.flags.Changed("time") && !*compress; {
		case listing && place != nil:
			return 0, place.Describe(context.Background(), os.Stdout)
		case listing:
			return 0, describeBackup(args[0])
		case len(args) != 2 || (t.flags.Changed("index") && t.flags.Changed("time")):
			return 0, t.usage()
		}
		target := backup.Target{Compress: *compress}
		if t.flags.Changed("index") {
			target.Index = index
		}
		if t.flags.Changed("time") {
			when, err := time.Parse(time.RFC3339Nano, *at)
			if err != nil {
				return 0, usageError{fmt.Errorf("--time %q is not a time like 2026-01-02T15:04:05Z", *at)}
			}
			target.Time = &when
		}
		r, err := restore(place, args[0], args[1], target)
		if err != nil {
			return 0, err
		}
		_, err = fmt.Printf("restored into %s: index %d, written %s; topics %d, messages %d, keys %d\n",
			args[1], r.Index, backup.ShowTime(r.TimeMs), r.Topics, r.Messages, r.Keys)
		return statusOf(r.OK()), errors.Join(err, r.Print(os.Stdout))
	}
	return t
}

// restore takes a continuous backup, with progress on standard error, or else the directory from.
func restore(place *archive.Archive, from, dir string, target backup.Target) (*backup.Restored, error) {
	if place == nil {
		return backup.Restore(from, dir, target)
	}
	shown := time.Now()
	return place.Restore(context.Background(), dir, target, func(done, total int64) {
		if time.Since(shown) >= progressEvery {
			shown = time.Now()
			fmt.Fprintf(os.Stderr, "fetched %d of %d MiB (%d%%)\n", done>>20, total>>20, 100*done/total)
		}
	})
}

const progressEvery = 2 * time.Second

// describeBackup prints the points of a backup, and what can be restored.
func describeBackup(dir string) error {
	l, err := backup.Load(dir)
	if err != nil {
		return err
	}
	for _, p := range l.Points {
		fmt.Fprintf(os.Stdout, "point %d: index %d, written %s\n", p.Seq, p.Index, backup.ShowTime(p.TimeMs))
	}
	for _, r := range l.Ranges() {
		fmt.Fprintf(os.Stdout, "every index from %d to %d can be restored\n", r.First, r.Last)
	}
	return nil
}

// repairTool says what is damaged, and mends or cuts it.
func repairTool() *dirTool {
	t := newTool("repair", "DIR",
		"Report damage in a stopped server's data and what a repair would lose; with --yes, repair it")
	from := t.flags.String("from", "", "replace damaged frames with good ones from this `backup`")
	cut := t.flags.Bool("cut", false, "discard what cannot be read and keep the rest; the result has a new log id")
	yes := t.flags.Bool("yes", false, "apply the repair; replaced files are moved to DIR/quarantine")
	t.run = func(args []string) (int, error) {
		dir, err := oneDir("repair", args)
		if err == nil {
			err = backup.MustHoldLog(dir)
		}
		if err != nil {
			return 0, err
		}
		sound, err := backup.Repair{From: *from, Cut: *cut, Apply: *yes}.Run(dir, os.Stdout)
		if err == nil && !sound && !*yes && (*cut || *from != "") {
			fmt.Println("nothing was changed: add --yes")
		}
		return statusOf(sound), err
	}
	return t
}
