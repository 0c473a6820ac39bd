// Command plot draws HdrHistogram percentile distributions (.hgrm) into one SVG:
//
//	plot -o latency.svg -title "64 B, synced" ayder=a.hgrm redis=r.hgrm
//
// The axis of latency is logarithmic, unless -linear is given.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"ayder/bench/chart"
	"ayder/internal/hgrm"
)

func main() {
	if err := run(os.Args[1:], os.Stdout, os.Stderr); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "plot:", err)
		os.Exit(2)
	}
}

// run is main without the process.
func run(args []string, stdout, stderr io.Writer) error {
	f := flag.NewFlagSet("plot", flag.ContinueOnError)
	f.SetOutput(stderr)
	out := f.String("o", "-", "`file` to write, - for standard output")
	title := f.String("title", "Latency by percentile", "text above the picture")
	linear := f.Bool("linear", false, "linear instead of logarithmic latency")
	if err := f.Parse(args); err != nil {
		return err
	}
	lines, err := load(f.Args())
	if err != nil {
		return err
	}
	text := chart.SVG(*title, lines, *linear)
	if *out == "-" {
		_, err = io.WriteString(stdout, text)
		return err
	}
	return os.WriteFile(*out, []byte(text), 0o644)
}

// load reads "name=file" or "file", which is then also the name.
func load(args []string) ([]chart.Line, error) {
	if len(args) == 0 || len(args) > chart.LinesMax {
		return nil, fmt.Errorf("%d files, want 1 … %d", len(args), chart.LinesMax)
	}
	var lines []chart.Line
	for _, arg := range args {
		name, file, ok := strings.Cut(arg, "=")
		if !ok {
			name, file = strings.TrimSuffix(filepath.Base(arg), ".hgrm"), arg
		}
		points, err := read(file)
		if err != nil {
			return nil, err
		}
		lines = append(lines, chart.Line{Name: name, Points: points})
	}
	return lines, nil
}

func read(file string) ([]hgrm.Point, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	points, err := hgrm.Read(f)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return points, nil
}
