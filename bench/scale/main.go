// Command scale measures what many topics, groups and idempotency keys cost: how long a producer waits while somebody
// else lists them, and how much processor time a start takes. It also measures the memory that slow uploads hold,
// and what the key-value store costs in memory, at a start and beside a checkpoint.
//
//	go run ./bench/scale OLD NEW
//
// Each binary is measured at a tenth of the size and at the full size. Every topic has eight partitions, a retention
// policy, one message and a group of its own; one more group reads a tenth of the topics. The producer writes to a
// rocket topic, so that its waits show the loop and not the disk.
//
// "cpu" is the server's processor time. "wait" is the producer's longest wait in the median round, and in brackets in
// the worst one; the row "no call" shows how much of that is the machine's own.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"ayder/bench/result"
	"ayder/test/testkit/proc"
)

func main() {
	topics := flag.Int("topics", 100_000, "topics and groups at the full size; there are ten times as many\n"+
		"idempotency keys, and a hundred times as many values")
	only := flag.String("only", "", "the one `part` to measure: topics, keys, uploads or values")
	args := flag.String("args", "--loops 1", "flags for the servers")
	rounds := flag.Int("rounds", 5, "of each call")
	file := flag.String("json", "", "`file` for the last binary's figures")
	facts := result.Facts{}
	flag.Parse()
	if flag.NArg() == 0 || *topics < 100 || *rounds < 1 {
		fmt.Fprintln(os.Stderr, "usage: scale [-topics N, at least 100] [-rounds N] BINARY...")
		os.Exit(2)
	}
	measure := func(size string, topics int) error {
		t := trial{topics: topics, rounds: *rounds, size: size, facts: facts, only: *only}
		return compare(os.Stdout, flag.Args(), strings.Fields(*args), t)
	}
	err := errors.Join(measure("tenth", *topics/10), measure("full", *topics))
	if err = errors.Join(err, facts.Save(*file)); err != nil {
		fmt.Fprintln(os.Stderr, "scale:", err)
		os.Exit(1)
	}
}

var parts = []struct {
	name    string
	measure func(*trial) error
}{
	{"topics", (*trial).manyTopics},
	{"keys", (*trial).manyKeys},
	{"uploads", (*trial).slowUploads},
	{"values", (*trial).manyValues},
}

// compare prints one table, with a column for each binary.
func compare(out io.Writer, binaries, args []string, t trial) error {
	t.table = &table{cells: map[string]string{}}
	t.note("topics", float64(t.topics))
	t.note("keys", float64(t.topics*keysPerTopic))
	for _, bin := range binaries {
		t.add(fmt.Sprintf("%d topics and groups, %d keys, %d values; ms",
			t.topics, t.topics*keysPerTopic, t.topics*valuesPerTopic), filepath.Base(bin))
		for _, part := range parts {
			if t.only != "" && t.only != part.name {
				continue
			}
			if err := runTrial(proc.Options{Bin: bin, Args: args}, &t, part.measure); err != nil {
				return fmt.Errorf("%s: %w", bin, err)
			}
		}
	}
	return t.print(out)
}

func runTrial(o proc.Options, t *trial, measure func(*trial) error) (err error) {
	if o.Dir, err = os.MkdirTemp("", "ayder-scale"); err != nil {
		return err
	}
	defer os.RemoveAll(o.Dir)
	if t.server, err = proc.Start(o); err != nil {
		return err
	}
	err = measure(t)
	return errors.Join(err, t.server.Kill())
}

type table struct {
	rows  []string
	cells map[string]string // by row, with a tab before each
}

func (t *table) add(row, cell string) {
	if t.cells[row] == "" {
		t.rows = append(t.rows, row)
	}
	t.cells[row] += "\t" + cell
}

func (t *table) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	for _, row := range t.rows {
		fmt.Fprintln(w, row+t.cells[row])
	}
	fmt.Fprintln(w)
	return w.Flush()
}

func ms(d time.Duration) string { return fmt.Sprintf("%.1f", d.Seconds()*1000) }
