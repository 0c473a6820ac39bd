package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ayder/bench/procfs"
	"ayder/test/testkit/proc"
)

const importAbout = "`ayder produce` imports a CSV file of 1 GiB with seven columns, the same rows as NDJSON, and " +
	"the CSV file again with `--resume`, each into a new server on the same machine. Every batch is synced."

const (
	importBytes  = 1 << 30
	importHeader = "id,time,customer,city,amount,paid,note\n"
	importRow    = `%d,2026-01-%02dT12:00:00Z,customer-%d,New York,%d.%02d,%t,"leave it at door %d, then ring"` + "\n"
	importObject = `{"id":%d,"time":"2026-01-%02dT12:00:00Z","customer":"customer-%d","city":"New York",` +
		`"amount":%d.%02d,"paid":%t,"note":"leave it at door %d, then ring"}` + "\n"
)

// importWays are what follows --format. The first word also names the file.
var importWays = []string{"ndjson", "csv", "csv --resume r"}

func runImport(l *lab) error {
	dir, err := os.MkdirTemp(l.work, "import")
	if err != nil {
		return err
	}
	rows, err := writeImportFiles(dir, importBytes/max(l.shrink, 1))
	for round := 0; round < l.rounds && err == nil; round++ {
		for _, way := range importWays {
			err = errors.Join(err, l.withFresh(uring, func() error { return l.importFile(dir, way, rows) }))
		}
	}
	return errors.Join(err, os.RemoveAll(dir))
}

func writeImportFiles(dir string, csvBytes int) (rows int, err error) {
	csvFile, err := os.Create(filepath.Join(dir, "csv"))
	if err != nil {
		return 0, err
	}
	defer csvFile.Close()
	jsonFile, err := os.Create(filepath.Join(dir, "ndjson"))
	if err != nil {
		return 0, err
	}
	defer jsonFile.Close()
	table, objects := bufio.NewWriterSize(csvFile, 1<<20), bufio.NewWriterSize(jsonFile, 1<<20)
	fmt.Fprint(table, importHeader)
	for size, n := 0, 0; size < csvBytes && err == nil; size, rows = size+n, rows+1 {
		cells := []any{rows, 1 + rows%28, rows % 99991, rows % 997, rows % 100, rows%3 == 0, rows % 50}
		n, err = fmt.Fprintf(table, importRow, cells...)
		fmt.Fprintf(objects, importObject, cells...)
	}
	return rows, errors.Join(table.Flush(), objects.Flush(), csvFile.Sync(), jsonFile.Sync())
}

func (l *lab) importFile(dir, way string, rows int) error {
	flags, began := strings.Fields(way), time.Now()
	argv := []string{l.ayder, "produce", "t", filepath.Join(dir, flags[0]), "--server", l.firstAddr(uring), "--format"}
	client, peak, err := runToEnd(l, proc.Command{Argv: append(argv, flags...)})
	if err != nil {
		return err
	}
	if !strings.HasPrefix(client.Log(), fmt.Sprintf("appended %d messages", rows)) {
		return fmt.Errorf("import %d rows as %s: %s", rows, way, client.Log())
	}
	l.fact("import rate "+way, float64(rows)/time.Since(began).Seconds())
	l.fact("import rss "+way, float64(peak)/(1<<20))
	return nil
}

// runToEnd runs a program, and watches its peak memory.
func runToEnd(l *lab, c proc.Command) (p *proc.Process, peak int64, err error) {
	for p, err = proc.Spawn(c); err == nil && p.Alive(); time.Sleep(10 * time.Millisecond) {
		if l.ctx.Err() != nil {
			return nil, 0, errors.Join(l.ctx.Err(), p.Kill())
		}
		_, now, _ := procfs.Memory(p.Pid()) // it may just have ended
		peak = max(peak, now)
	}
	return p, peak, err
}

func reportImport(l *lab, b *strings.Builder) {
	rate := func(way string) float64 { return l.median("import rate " + way) }
	var rows [][]string
	for _, way := range importWays {
		if rate(way) > 0 {
			rows = append(rows, []string{way, whole(rate(way)), whole(l.median("import rss " + way))})
		}
	}
	table(b, []string{"format", "rows a second", "the client's peak RSS MiB"}, rows)
	targets(b, []target{{text: "CSV ÷ NDJSON", value: ratio(rate("csv"), rate("ndjson")), limit: 0.5, decimal: 2}})
}
