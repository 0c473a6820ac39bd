package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"ayder/aof"
	"ayder/backup"
	"ayder/backup/archive"
	"ayder/cmd/ayder/cli"
	"ayder/internal/units"
	"ayder/server/config"
)

// restoreTool restores a data directory from a backup, or lists what can be restored.
func restoreTool() *dirTool {
	t := newTool("restore", "DEST [DATA_DIR]",
		"Restore a data directory from a backup or s3://BUCKET/PREFIX, up to its end, an index or a time; "+
			"without DATA_DIR, list what can be restored")
	index := t.flags.Uint64("index", 0, "restore up to this log `index`")
	at := t.flags.String("time", "", "restore up to this `time`: "+units.TimeForms)
	compress := t.flags.Bool("compress", false, "compress old segments as they are written, even if they would fit")
	force := t.flags.Bool("force", false, "begin even if the restore is not expected to fit the disk")
	access := config.BackupFlags(t.flags)
	t.run = func(args []string) (int, error) {
		if len(args) == 0 {
			return 0, t.usage()
		}
		place, err := openArchive(args[0], access)
		if err != nil {
			return 0, err
		}
		switch listing := len(args) == 1 && !t.flags.Changed("index") && !t.flags.Changed("time") && !*compress; {
		case listing && place != nil:
			return 0, place.Describe(context.Background(), os.Stdout)
		case listing:
			return 0, describeBackup(args[0])
		case len(args) != 2 || (t.flags.Changed("index") && t.flags.Changed("time")):
			return 0, t.usage()
		}
		target := backup.Target{Compress: *compress, Salvage: true, Force: *force}
		target.Warn = func(text string) { fmt.Fprintln(os.Stderr, "ayder:", text) }
		if t.flags.Changed("index") {
			target.Index = index
		}
		if t.flags.Changed("time") {
			when, assumed, ok := units.ParseTime(*at, time.Now())
			if !ok {
				return 0, usageError{fmt.Errorf("--time %q is not %s", *at, units.TimeForms)}
			}
			if assumed {
				fmt.Fprintln(os.Stderr, "ayder:", units.AssumedZone(*at, when))
			}
			target.Time = &when
		}
		r, err := restore(place, args[0], args[1], target)
		if err != nil {
			return 0, err
		}
		_, err = fmt.Printf("restored into %s: index %d, written %s; topics %d, messages %d, keys %d\n",
			args[1], r.Index, backup.ShowTime(r.TimeMs), r.Topics, r.Messages, r.Keys)
		if r.Evicted > 0 {
			fmt.Fprintf(os.Stderr, "ayder: %d more messages were evicted, and are not in the restored directory: "+
				"start the server with the original's --tier-to to read them. Those that the original has deleted "+
				"since may be gone: ayder check %s --tier-to STORE tells\n", r.Evicted, args[1])
		}
		return statusOf(r.OK()), errors.Join(err, r.Print(os.Stdout))
	}
	return t
}

// restore takes a continuous backup, with progress on standard error, or else the directory from.
func restore(place *archive.Archive, from, dir string, target backup.Target) (*backup.Restored, error) {
	if place == nil {
		return backup.Restore(aof.OS(), from, dir, target)
	}
	show := progress()
	return place.Restore(context.Background(), aof.OS(), dir, target, func(done, total int64) {
		show("fetched %d of %d MiB (%d%%), before the backup's compression",
			done>>20, total>>20, 100*done/max(total, 1))
	})
}

// openArchive opens the continuous backup that an argument names. It returns nil if that names something else.
func openArchive(url string, access func(env func(string) string) (*config.Backup, error)) (*archive.Archive, error) {
	if !archive.IsArchive(aof.OS(), url) {
		return nil, nil
	}
	b, err := access(os.Getenv)
	if err != nil {
		return nil, usageError{err}
	}
	place, err := cli.OpenArchive(b, url, os.Stderr)
	if err != nil {
		return nil, usageError{err}
	}
	return place, nil
}

const progressEvery = 2 * time.Second

// progress returns a function that prints a line on standard error, unless the last one is recent.
func progress() func(format string, args ...any) {
	shown := time.Now()
	return func(format string, args ...any) {
		if time.Since(shown) >= progressEvery {
			shown = time.Now()
			fmt.Fprintf(os.Stderr, format+"\n", args...)
		}
	}
}

// describeBackup prints the points of a backup, and what can be restored.
func describeBackup(dir string) error {
	l, err := backup.Load(aof.OS(), dir)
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
	from := t.flags.String("from", "",
		"replace damaged frames with good ones from this `backup`: a directory or s3://BUCKET/PREFIX")
	cut := t.flags.Bool("cut", false, "discard what cannot be read and keep the rest; the result has a new log id")
	yes := t.flags.Bool("yes", false, "apply the repair; replaced files are moved to DIR/quarantine")
	access := config.BackupFlags(t.flags)
	t.run = func(args []string) (int, error) {
		dir, err := oneDir("repair", args)
		if err == nil {
			err = backup.MustHoldLog(aof.OS(), dir)
		}
		if err != nil {
			return 0, err
		}
		r := backup.Repair{From: *from, Cut: *cut, Apply: *yes}
		if *from != "" {
			place, err := openArchive(*from, access)
			if place != nil {
				r.From = ""
				r.Snapshots, err = place.Snapshots(context.Background())
			}
			if err != nil {
				return 0, err
			}
		}
		sound, err := r.Run(dir, os.Stdout)
		if err == nil && !sound && !*yes && (*cut || *from != "") {
			fmt.Println("nothing was changed: add --yes")
		}
		return statusOf(sound), err
	}
	return t
}
