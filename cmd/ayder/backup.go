package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"ayder/internal/backup"
)

// restoreTool restores a data directory from a backup, or lists what can be restored.
func restoreTool() *dirTool {
	t := newTool("restore", "DEST [DATA_DIR]",
		"Restore a data directory from a backup, up to its end, an index or a time; without DATA_DIR, "+
			"list what can be restored")
	index := t.flags.Uint64("index", 0, "restore up to this log `index`")
	at := t.flags.String("time", "", "restore up to this `time`, like 2026-01-02T15:04:05.678Z")
	compress := t.flags.Bool("compress", false, "compress old segments as they are written, to need less disk")
	t.run = func(args []string) (int, error) {
		switch {
		case len(args) == 1 && t.flags.NFlag() == 0:
			return 0, describeBackup(args[0])
		case len(args) != 2 || t.flags.Changed("index") && t.flags.Changed("time"):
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
		r, err := backup.Restore(args[0], args[1], target)
		if err != nil {
			return 0, err
		}
		_, err = fmt.Printf("restored into %s: index %d, written %s; topics %d, messages %d, keys %d\n",
			args[1], r.Index, backup.ShowTime(r.TimeMs), r.Topics, r.Messages, r.Keys)
		return statusOf(r.OK()), errors.Join(err, r.Print(os.Stdout))
	}
	return t
}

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
