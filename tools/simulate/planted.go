package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"ayder/test/testkit/proc"
)

const (
	plantedDir = "test/simulation/testdata/planted"
	searchMax  = 5 * time.Minute // of CPU time, for each planted fault, without -cpu
	plantedRow = "%-21s %9v %5v %6v  %.200s\n"
)

// plant puts a fault into the module's source, as the build sees it.
func (o overlay) plant(root, name string) error {
	path := filepath.Join(plantedDir, name+".txt")
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		return err
	}
	edits := parseEdits(string(text))
	if len(edits) == 0 {
		return fmt.Errorf("%s has no line that begins with @ and names a file", path)
	}
	for _, e := range edits {
		if err := o.apply(root, e); err != nil {
			return fmt.Errorf("%s no longer applies, so write its fault into today's code: %w", path, err)
		}
	}
	return nil
}

// parseEdits reads a planted fault. After its description, each edit is a line "@ FILE", and then whole lines as in a
// diff: with a - those that go, with a + those that come, and with a space those that only make the place unique.
func parseEdits(text string) (edits []edit) {
	for line := range strings.Lines(text) {
		if file, begins := strings.CutPrefix(line, "@ "); begins {
			edits = append(edits, edit{file: strings.TrimSpace(file)})
			continue
		}
		if len(edits) == 0 {
			continue
		}
		e := &edits[len(edits)-1]
		if line[0] == '-' || line[0] == ' ' {
			e.old += line[1:]
		}
		if line[0] == '+' || line[0] == ' ' {
			e.new += line[1:]
		}
	}
	return edits
}

// finder returns the test that has to find a planted fault. That is randomTest, unless the fault's description names
// propertyTest.
func finder(root, name string) (test string, err error) {
	text, err := os.ReadFile(filepath.Join(root, plantedDir, name+".txt"))
	if strings.Contains(string(text), propertyTest) {
		return propertyTest, err
	}
	return randomTest, err
}

// searchPlanted makes random runs with each planted fault until one fails, and prints a table. Any change of the code
// changes what a seed does, so a quarter of the faults may be missed.
func searchPlanted(ctx context.Context, o *options, scratch string, out io.Writer) error {
	root, err := proc.ModuleRoot()
	if err != nil {
		return err
	}
	names, err := plantNames(root, o.plant)
	if err != nil {
		return err
	}
	sound, err := build(o.withPlant(""), scratch)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, plantedRow, "fault", "seed", "runs", "CPU s", "finding")
	var missed []string
	for _, name := range names {
		b, err := build(o.withPlant(name), scratch)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		test, err := finder(root, name)
		if err != nil {
			return err
		}
		found, err := b.search(ctx, test, sound, out)
		if err != nil {
			return err
		}
		if !found {
			missed = append(missed, name)
		}
	}
	fmt.Fprintf(out, "found %d of %d planted faults; the logs are in %s\n", len(names)-len(missed), len(names), logDir)
	if len(missed) > len(names)/4 {
		return fmt.Errorf("more than a quarter were missed: %s", strings.Join(missed, ", "))
	}
	return nil
}

// plantNames returns those of a list with commas, or all if it is empty. A wrong one is refused before any search.
func plantNames(root, list string) (all []string, err error) {
	paths, err := filepath.Glob(filepath.Join(root, plantedDir, "*.txt"))
	for _, path := range paths {
		all = append(all, strings.TrimSuffix(filepath.Base(path), ".txt"))
	}
	if err != nil || list == "" {
		return all, err
	}
	names := strings.Split(list, ",")
	for _, name := range names {
		if !slices.Contains(all, name) {
			return nil, fmt.Errorf("-plant has %q, which is none of %s", name, strings.Join(all, ","))
		}
	}
	return names, nil
}

func (o options) withPlant(name string) *options {
	o.plant = name
	return &o
}

// search counts a failure only if the same seed passes with the binary that lacks the fault. Otherwise it has found
// something else, which is an error.
func (b *binary) search(ctx context.Context, test string, sound *binary, out io.Writer) (found bool, err error) {
	var sum totals
	var first *result
	limit := cmp.Or(b.cpu, searchMax)
	err = b.runAll(ctx, []string{test}, func(r *result) (more bool) {
		if first == nil {
			sum.add(r)
		}
		if r.err != nil && first == nil && sum.cpu <= limit {
			first = r
		}
		return first == nil && sum.cpu <= limit
	})
	if err != nil {
		return false, err
	}
	if first == nil {
		fmt.Fprintf(out, plantedRow, b.plant, "-", sum.runs, int(sum.cpu.Seconds()), "MISSED")
		return false, nil
	}
	if _, err := sound.once(ctx, &result{test: first.test, seed: first.seed}); err != nil {
		return false, fmt.Errorf("seed %d fails without %s too: %w", first.seed, b.plant, err)
	}
	finding, _, _ := strings.Cut(strings.TrimPrefix(first.err.Error(), "FINDING "), "\n")
	fmt.Fprintf(out, plantedRow, b.plant, first.seed, sum.runs, int(sum.cpu.Seconds()), finding)
	return true, nil
}
