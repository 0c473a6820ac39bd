package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/aof"
	continuous "ayder/backup/archive"
	"ayder/backup/archive/archivetest"
	"ayder/backup/objstore"
	"ayder/internal/clock"
	"ayder/test/testkit"
	"ayder/test/testkit/proc"
)

const backupAbout = "Fresh servers take turns, one without a backup and one that uploads every second to MinIO, " +
	"which shares the cores, but has its data in /dev/shm. " +
	"The load's messages are all alike, so they compress well. " +
	"The days are simulated: the product's uploader runs beside a real server, with the default settings and a " +
	"clock that jumps, and writes to a directory. Their messages are generated JSON. " +
	"Each object costs one more request when it expires."

const (
	backedUp       = "ayder backup"
	backupMeasured = 3 // times the usual duration, so that a measurement has several uploads
	backupEvery    = 10 * time.Second
)

var (
	backupLoads = [][2]string{
		{"64 connections, flat out", "-c 64"},
		{"5,000/s of 1 KiB", "-c 64 -rate 5000 -size 1024"},
	}
	backupDays = []struct {
		name            string
		every, messages int // so many in every so many intervals
	}{{"idle", 8640, 1}, {"quiet", 6, 1}, {"busy", 1, 1000}}
)

// withS3 runs MinIO for as long as use takes. If it is not installed, nothing happens.
func withS3(l *lab, use func(scratch string) error) error {
	dir, err := os.MkdirTemp("/dev/shm", "ayder-s3-") // a real bucket is not on the server's disk
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	p, endpoint, err := proc.MinIO.Start(dir)
	if errors.Is(err, proc.ErrNoS3) {
		fmt.Fprintln(l.log, err)
		return nil
	} else if err != nil {
		return err
	}
	l.s3 = endpoint
	return errors.Join(use(dir), p.Kill())
}

func bucketOf(dir string) string { return "s3://" + proc.S3Bucket + "/" + filepath.Base(dir) }

func runBackup(l *lab) error {
	return withS3(l, func(scratch string) (err error) {
		servers := []string{uring, backedUp}
		for round := 0; round < l.rounds && err == nil; round++ {
			for _, server := range servers {
				err = errors.Join(err, l.withFresh(server, func() error { return produceBeside(l, server, round) }))
			}
			slices.Reverse(servers)
		}
		for _, day := range backupDays {
			simulate := func() error { return simulateDay(l, scratch, day.name, day.every, day.messages) }
			err = errors.Join(err, l.withFresh(uring, simulate))
		}
		return err
	})
}

func produceBeside(l *lab, server string, round int) error {
	err := l.awaitIdleFiles(l.dirs[server])
	for _, load := range backupLoads {
		args := fmt.Sprint(load[1], " -d ", backupMeasured*l.duration)
		err = errors.Join(err, l.measureAndRecord("backup", newCell(server, load[0], args), round))
	}
	if server == backedUp {
		err = errors.Join(err, awaitBackup(l)) // one that fails would cost nothing
	}
	return err
}

// awaitBackup waits until the backup has every write.
func awaitBackup(l *lab) error {
	c, err := testkit.Dial(l.firstAddr(backedUp))
	if err != nil {
		return err
	}
	defer c.Close()
	want := float64(archivetest.Log{Client: c}.Committed())
	if !testkit.Within(testkit.HangGuard, func() bool {
		metrics, _ := scrape(l.firstAddr(backedUp))
		return metrics["ayder_backup_index"] >= want
	}) {
		return errors.New("the backup does not catch up")
	}
	return nil
}

const orderObject = `{"id":%d,"time":"2026-01-%02dT12:00:00Z","customer":"customer-%d","city":"New York",` +
	`"amount":%d.%02d,"paid":%t,"note":"leave it at door %d, then ring"}` + "\n"

// jsonLines generates messages that compress like real ones.
func jsonLines(first, count int) (b []byte) {
	for n := first; n < first+count; n++ {
		b = fmt.Appendf(b, orderObject, n, 1+n%28, n%99991, n%997, n%100, n%3 == 0, n%50)
	}
	return b
}

func simulateDay(l *lab, scratch, name string, every, messages int) error {
	dir, err := os.MkdirTemp(scratch, "day")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	place, err := continuous.Open(aof.OS(), objstore.Location{URL: dir}, "")
	if err != nil {
		return err
	}
	c, err := testkit.Dial(l.firstAddr(uring))
	if err != nil {
		return err
	}
	defer c.Close()
	now, written := time.Now(), 0
	wall := func() time.Time { return now }
	w := place.NewWriter(archivetest.Log{Client: c}, continuous.Options{
		Every: backupEvery, Keep: 720 * time.Hour, Reread: 720 * time.Hour, Now: wall, Ages: clock.Trusted(wall),
		Logger: slog.New(slog.NewTextHandler(l.log, nil)),
	})
	for i := range int(24*time.Hour/backupEvery) / max(l.shrink, 1) {
		if i%every == 0 {
			body := jsonLines(i*messages, messages)
			written += len(body)
			_, err = c.ProduceLines("t", 0, body)
		}
		now = now.Add(backupEvery)
		w.Round(l.ctx)
		if err != nil || w.Stats.Failing() || l.ctx.Err() != nil {
			return errors.Join(fmt.Errorf("the %s day ends at interval %d", name, i), err)
		}
	}
	l.fact("backup requests, "+name, float64(w.Stats.Requests.Load()))
	l.fact("backup MiB sent, "+name, float64(w.Stats.Bytes.Load())/(1<<20))
	l.fact("backup MiB written, "+name, float64(written)/(1<<20))
	return nil
}

func reportBackup(l *lab, b *strings.Builder) {
	if len(l.facts["backup requests, quiet"]) == 0 {
		return
	}
	var rows, days [][]string
	for _, load := range backupLoads {
		without, with := l.find("backup", uring, load[0]), l.find("backup", backedUp, load[0])
		rows = append(rows, []string{
			load[0], perSecond(without.requestsPerS), perSecond(with.requestsPerS),
			number(without.latency.P99 / 1000), number(with.latency.P99 / 1000),
			number(without.totalCPU()), number(with.totalCPU()),
		})
	}
	const with = "with a backup"
	table(b, []string{"load", "writes/s", with, "p99 ms", with, "CPU µs per write", with}, rows)
	for _, day := range backupDays {
		if len(l.facts["backup requests, "+day.name]) == 0 {
			continue
		}
		days = append(days, []string{
			day.name, number(l.median("backup MiB written, " + day.name)),
			whole(l.median("backup requests, " + day.name)), number(l.median("backup MiB sent, " + day.name)),
		})
	}
	table(b, []string{"day", "MiB written", "requests", "MiB uploaded"}, days)
	l.errorsNote(b, "backup")
}
