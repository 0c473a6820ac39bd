package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"ayder/test/testkit"
)

// These tests neither build nor read Go's runtime, so they pass with any release.

func TestOnlyOneReleaseOfGoIsAccepted(t *testing.T) {
	for version, fits := range map[string]bool{
		goRelease + ".0": true, goRelease + ".12 X:nodwarf5": true,
		goRelease + "0.1": false, goRelease + "rc1": false, "go1.25.3": false, "devel": false,
	} {
		err := checkGo(version)
		if (err == nil) != fits || (!fits && !strings.Contains(err.Error(), goRelease+".x, and this is "+version)) {
			t.Errorf("%s: %v", version, err)
		}
	}
}

func TestAPlantedFaultChangesOnlyTheOverlay(t *testing.T) {
	const source = "a\nb\nc\nb\n"
	root := t.TempDir()
	file := filepath.Join(root, "x.go")
	testkit.Must(t, os.MkdirAll(filepath.Join(root, plantedDir), 0o755))
	testkit.Must(t, os.WriteFile(file, []byte(source), 0o644))
	for text, want := range map[string]string{
		"- A description.\n\n@ x.go\n a\n-b\n+$\n@ x.go\n-c\n": "a\n$\nb\n",
		"@ x.go\n-b\n":  "f.txt no longer applies, so write its fault into today's code: x.go has this text 2 times",
		"@ x.go\n-d\n":  "x.go has this text 0 times",
		"Only words.\n": "has no line that begins with @",
	} {
		testkit.Must(t, os.WriteFile(filepath.Join(root, plantedDir, "f.txt"), []byte(text), 0o644))
		o := overlay{}
		err := o.plant(root, "f")
		if (err == nil && o[file] != want) || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %q, %v", text, o[file], err)
		}
	}
	if now, err := os.ReadFile(file); string(now) != source {
		t.Errorf("the file is now %q, %v", now, err)
	}
}

func TestEveryPlantedFaultStillApplies(t *testing.T) {
	const root = "../.."
	names, err := plantNames(root, "")
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	for _, name := range names {
		if err := (overlay{}).plant(root, name); err != nil {
			t.Error(err)
		}
	}
}

func TestEveryBranchIsStillFound(t *testing.T) {
	_, err := (overlay{}).measure("../..")
	testkit.Must(t, err)
}

func TestAFailureIsRepeatedWithWhatDecidesIt(t *testing.T) {
	o, err := parse(flag.NewFlagSet("", flag.ContinueOnError),
		strings.Fields("-nodes 3 -seeds 5-9 -table -faults kill,cut"))
	testkit.Must(t, err)
	got := (&binary{options: o}).repeat(&result{test: randomTest, seed: 7})
	if want := "make simulate SIM='-faults kill,cut -nodes 3 -run Random -seeds 7'"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestTwoLogsDifferAtALine(t *testing.T) {
	testkit.Must(t, firstDifference([]byte("a\nb\n"), []byte("a\nb\n")))
	for _, other := range []string{"a\nc\n", "a\n", "a\nb"} {
		err := firstDifference([]byte("a\nb\n"), []byte(other))
		if err == nil || !strings.Contains(err.Error(), "line 2") {
			t.Errorf("%q: %v", other, err)
		}
	}
}

func TestFlagsThatCannotWorkAreRefused(t *testing.T) {
	for _, args := range []string{
		"-nodes 2", "-nodes -1", "-package test/integration -total 1h", "-package api -planted",
	} {
		if _, err := parse(flag.NewFlagSet("", flag.ContinueOnError), strings.Fields(args)); err == nil {
			t.Errorf("%s is accepted", args)
		}
	}
}

// scripted has a shell script in the place of the tests.
func scripted(t *testing.T, args, script string) *binary {
	o, err := parse(flag.NewFlagSet("", flag.ContinueOnError), strings.Fields(args))
	testkit.Must(t, err)
	root := t.TempDir()
	b := &binary{options: o, root: root, path: filepath.Join(root, "script")}
	testkit.Must(t, os.MkdirAll(filepath.Join(root, o.pkg), 0o755))
	testkit.Must(t, os.WriteFile(b.path, []byte("#!/bin/sh\n"+script), 0o755))
	return b
}

// writerFunc is an io.Writer.
type writerFunc func(text string)

func (f writerFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

func TestAFailureAfterTheTotalIsReported(t *testing.T) {
	// The first reaches the total while the second is under way. That one ends when the first has been reported.
	b := scripted(t, "-total 1s -cores 2", `
		if [ $AYDER_TEST_SEED = 1 ]; then me=first other=second; else me=second other=reported; fi
		: >$me
		until [ -e $other ]; do sleep 0.01; done
		echo 'SUMMARY {"Simulated":1000000000}'
		exit 1`)
	err := b.report(t.Context(), []string{randomTest}, writerFunc(func(string) {
		testkit.Must(t, os.WriteFile(filepath.Join(b.root, b.pkg, "reported"), nil, 0o644))
	}))
	if err == nil || err.Error() != "2 of 2 runs have failed" {
		t.Error(err)
	}
}

func TestASearchEndsAtItsFirstFailure(t *testing.T) {
	b := scripted(t, "-cpu 1h -cores 1 -seeds 1", "[ $AYDER_TEST_SEED != 3 ]")
	err := b.report(t.Context(), []string{randomTest}, new(strings.Builder))
	if fmt.Sprint(err) != "1 of 3 runs have failed" {
		t.Error(err)
	}
}

func TestAWrongNameIsNoFinding(t *testing.T) {
	b := scripted(t, "-total 48h -cores 1", "echo '    random_test.go:1: USAGE no such fault'; exit 1")
	var out strings.Builder
	found, errSearch := b.search(t.Context(), randomTest, b, &out)
	errReport := b.report(t.Context(), []string{randomTest}, &out)
	if found || !errors.Is(errSearch, errUsage) || !errors.Is(errReport, errUsage) ||
		strings.Contains(out.String(), "FAIL") {
		t.Errorf("%v, %v, %v: %s", found, errSearch, errReport, &out)
	}
}

func TestAFailureCountsForAPlantedFaultOnlyIfItsSeedPassesWithout(t *testing.T) {
	planted := scripted(t, "-planted -cores 1", "[ $AYDER_TEST_SEED != 3 ]")
	var out strings.Builder
	if found, err := planted.search(t.Context(), randomTest, scripted(t, "", "true"), &out); !found || err != nil {
		t.Errorf("%v, %v: %s", found, err, &out)
	}
	found, err := planted.search(t.Context(), randomTest, planted, &out)
	if found || !strings.Contains(fmt.Sprint(err), "seed 3") {
		t.Errorf("%v, %v", found, err)
	}
}

func TestTheTableOfPlantedFaultsHasFindingsAndMisses(t *testing.T) {
	var out strings.Builder
	for name, script := range map[string]string{
		"early": "echo 'FINDING it is lost'; [ $AYDER_TEST_SEED != 3 ]", "hidden": "true",
	} {
		b := scripted(t, "-cores 1 -seeds 2-4 -plant "+name, script)
		_, err := b.search(t.Context(), randomTest, scripted(t, "", "true"), &out)
		testkit.Must(t, err)
	}
	for _, row := range []string{`early +3 +2 +\d+ +it is lost`, `hidden +- +3 +\d+ +MISSED`} {
		if !regexp.MustCompile("(?m)^" + row + "$").MatchString(out.String()) {
			t.Errorf("no row is like %s:\n%s", row, &out)
		}
	}
}

func TestAListOfPlantedFaultsIsCheckedAtOnce(t *testing.T) {
	root := t.TempDir()
	testkit.Must(t, os.MkdirAll(filepath.Join(root, plantedDir), 0o755))
	for _, name := range []string{"a", "b", "c"} {
		testkit.Must(t, os.WriteFile(filepath.Join(root, plantedDir, name+".txt"), nil, 0o644))
	}
	for list, want := range map[string]string{
		"": "[a b c] <nil>", "c,a": "[c a] <nil>", "a,d": `[] -plant has "d", which is none of a,b,c`,
	} {
		if names, err := plantNames(root, list); fmt.Sprint(names, err) != want {
			t.Errorf("%q: %v, %v", list, names, err)
		}
	}
}

func TestAnInterruptEndsTheRuns(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	var out strings.Builder
	err := scripted(t, "-total 48h", "exec sleep 3600").report(ctx, []string{randomTest}, &out)
	if !errors.Is(err, context.DeadlineExceeded) || strings.Contains(out.String(), "FAIL") {
		t.Errorf("%v: %s", err, &out)
	}
}

func TestBranchesAreCountedByRun(t *testing.T) {
	const source = "package aof\n\nfunc f(n int) {\n\tif n > 0 {\n\t\treturn\n\t}\n\tswitch {\n\tcase n < 0:\n" +
		"\t\tn++\n\t\tn++\n\t}\n}\n"
	blocks, err := findBlocks("aof/f.go", source)
	testkit.Must(t, err)
	text := instrument("aof/f.go", source, blocks)
	if again, err := findBlocks("aof/f.go", text); err != nil || again[len(again)-1].line != 9 {
		t.Errorf("%v:\n%s", err, text)
	}
	r, texts := &reach{blocks: map[string][]block{"aof/f.go": blocks}}, map[string]string{"aof/f.go": source}
	testkit.Must(t, r.findBranches("Words.\n@ aof/f.go\nabove | n > 0\nbelow | case n < 0\n", texts))
	if err := r.findBranches("@ aof/f.go\ntwice | n++\n", texts); !strings.Contains(fmt.Sprint(err), "2 times") {
		t.Error(err)
	}
	r.add([]byte("REACHED aof/f.go 0\nREACHED aof/f.go 2\nREACHED aof/f.go 3\n"))
	for range 19 {
		r.add([]byte("REACHED aof/f.go 0\nsomething else\nREACHED aof/f.go 1\n"))
	}
	var out strings.Builder
	r.print(&out)
	for _, row := range []string{`aof: above +95%`, `aof: below +5% RARE`, `aof +0 +2 +2`} {
		if !regexp.MustCompile("(?m)^" + row + "$").MatchString(out.String()) {
			t.Errorf("no row is like %s:\n%s", row, &out)
		}
	}
}
