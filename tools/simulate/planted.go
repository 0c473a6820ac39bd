package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"ayder/test/testkit/proc"
)

const (
	plantedDir = "test/simulation/testdata/planted"
	searchMax  = 5 * time.Minute // of CPU time, for each planted fault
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

// searchPlanted makes random runs with each planted fault until one fails. Any change of the code changes what a seed
// does, so a quarter of the faults may be missed.
func searchPlanted(ctx context.Context, o *options, scratch string, out io.Writer) error {
	root, err := proc.ModuleRoot()
	if err != nil {
		return err
	}
	paths, err := filepath.Glob(filepath.Join(root, plantedDir, "*.txt"))
	if err != nil {
		return err
	}
	if o.plant != "" {
		paths = []string{o.plant}
	}
	plain := *o
	plain.plant = ""
	sound, err := build(&plain, scratch)
	if err != nil {
		return err
	}
	missed := 0
	for _, path := range paths {
		with := *o
		if o.plant == "" {
			with.plant = strings.TrimSuffix(filepath.Base(path), ".txt")
			with.given = append([]string{"-plant", with.plant}, o.given...)
		}
		b, err := build(&with, scratch)
		if err != nil {
			return fmt.Errorf("%s: %w", with.plant, err)
		}
		found, err := b.search(ctx, sound, out)
		if err != nil {
			return err
		}
		if !found {
			missed++
		}
	}
	fmt.Fprintf(out, "found %d of %d planted faults\n", len(paths)-missed, len(paths))
	if missed > len(paths)/4 {
		return fmt.Errorf("%d planted faults were not found", missed)
	}
	return nil
}

// search counts a failure only if the same seed passes with the binary that lacks the fault. Otherwise it has found
// something else, which is an error.
func (b *binary) search(ctx context.Context, sound *binary, out io.Writer) (found bool, err error) {
	var sum totals
	var first *result
	err = b.runAll(ctx, []string{randomTest}, func(r *result) (more bool) {
		if first == nil {
			sum.add(r)
		}
		if r.err != nil && first == nil && sum.cpu <= searchMax {
			first = r
		}
		return first == nil && sum.cpu <= searchMax
	})
	if err != nil {
		return false, err
	}
	if first == nil {
		fmt.Fprintf(out, "MISSED %s: %v\n", b.plant, &sum)
		return false, nil
	}
	if _, err := sound.once(ctx, &result{test: first.test, seed: first.seed}); err != nil {
		return false, fmt.Errorf("seed %d fails without %s too: %w", first.seed, b.plant, err)
	}
	fmt.Fprintf(out, "found  %s: %v\n       %.300v\n       %s\n", b.plant, &sum, first.err, b.repeat(first))
	return true, nil
}
