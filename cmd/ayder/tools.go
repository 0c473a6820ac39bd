package main

import (
	"errors"
	"fmt"
	"os"

	"ayder/aof"
	"ayder/aof/repair"
	"ayder/cmd/ayder/internal/backup"
)

// The commands that only look at a directory. Their findings go to standard output, and an error to standard error
// means that they could not look. So a script can tell a damaged log, status 3, from a wrong path or a running server,
// status 1.

// check verifies a data directory or a backup and prints what it found.
func check(args []string) int {
	dir, err := oneDir("check", args)
	if err != nil {
		return report(err)
	}
	sound, err := checkDir(dir)
	if err != nil {
		return report(err)
	}
	return statusOf(sound)
}

func checkDir(dir string) (sound bool, err error) {
	found, err := backup.Verify(dir)
	switch {
	case errors.Is(err, backup.ErrNoBackup):
		if err := backup.MustHoldLog(dir); err != nil {
			return false, err
		}
		return backup.Repair{}.Run(dir, os.Stdout)
	case err != nil:
		return false, err
	case !found.OK():
		return false, found.Print(os.Stdout)
	}
	_, err = fmt.Println("ok")
	return true, err
}

// exitDamaged is the status of check, repair and restore when something is damaged or missing.
const exitDamaged = 3

func statusOf(sound bool) int {
	if sound {
		return 0
	}
	return exitDamaged
}

// dump prints a data directory's frames, their sections and records.
func dump(args []string) error {
	dir, err := oneDir("dump", args)
	if err != nil {
		return err
	}
	return repair.Dump(os.Stdout, aof.OS(), dir)
}

func oneDir(command string, args []string) (string, error) {
	if len(args) != 1 {
		return "", usageError{fmt.Errorf("usage: ayder %s DIR", command)}
	}
	if info, err := os.Stat(args[0]); err != nil || !info.IsDir() {
		return "", usageError{errors.Join(fmt.Errorf("%s is not a directory", args[0]), err)}
	}
	return args[0], nil
}
