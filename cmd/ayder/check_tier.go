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
	"ayder/backup/objstore"
	"ayder/tier"
)

// checkWithTierStore checks a data directory, and then the files of its tiered topics.
func checkWithTierStore(dir string, l objstore.Location) (int, error) {
	store, err := objstore.Open(aof.OS(), l)
	if err != nil {
		return 0, usageError{fmt.Errorf("tier-to: %w", err)}
	}
	if _, err := backup.Load(aof.OS(), dir); err == nil || archive.IsArchive(aof.OS(), dir) {
		return 0, usageError{errors.New("--tier-to needs a data directory: restore the backup, and check that")}
	}
	if _, err := oneDir("check", []string{dir}); err != nil {
		return 0, err
	}
	if sound, err := checkDir(dir, nil); err != nil {
		return 0, err
	} else if !sound {
		_, err = fmt.Println("the tier store was not checked, because the log that lists its files is damaged")
		return exitDamaged, err
	}
	sound, err := checkTierStore(dir, store)
	return statusOf(sound), err
}

func checkTierStore(dir string, store objstore.Store) (sound bool, err error) {
	log, err := backup.OpenOffline(aof.OS(), dir)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	state, reader, err := log.State()
	if err != nil {
		return false, err
	}
	defer reader.Close()
	store = objstore.Retrying(store, func(err error, left time.Duration) {
		fmt.Fprintf(os.Stderr, "ayder: %v; trying again for up to %v\n", err, left)
	})
	show := progress()
	check := tier.Check{Store: store, State: state, Log: reader, Progress: func(files, bytes uint64) {
		show("checked %d files of the tier store, with %d MiB", files, bytes>>20)
	}}
	return check.Run(context.Background(), os.Stdout)
}

// noteUnchecked keeps the "ok" of a check without a store from passing for that of the evicted messages.
func noteUnchecked(evicted uint64, how string) {
	if evicted > 0 {
		fmt.Fprintf(os.Stderr, "ayder: %d evicted messages are only in the tier store, and were not checked: %s\n",
			evicted, how)
	}
}
