package main

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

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
		if err := o.plant(root, "f"); (err == nil && o[file] != want) || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %q, %v", text, o[file], err)
		}
	}
	if now, err := os.ReadFile(file); string(now) != source {
		t.Errorf("the file is now %q, %v", now, err)
	}
}

func TestAFailureIsRepeatedWithWhatDecidesIt(t *testing.T) {
	o, err := parse(flag.NewFlagSet("", flag.ContinueOnError), strings.Fields("-nodes 3 -seeds 5-9 -table -faults kill,cut"))
	testkit.Must(t, err)
	got := (&binary{options: o}).repeat(&result{test: randomTest, seed: 7})
	if want := "make simulate SIM='-faults kill,cut -nodes 3 -run Random -seeds 7'"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestTwoLogsDifferAtALine(t *testing.T) {
	testkit.Must(t, firstDifference([]byte("a\nb\n"), []byte("a\nb\n")))
	for _, other := range []string{"a\nc\n", "a\n", "a\nb"} {
		if err := firstDifference([]byte("a\nb\n"), []byte(other)); err == nil || !strings.Contains(err.Error(), "line 2") {
			t.Errorf("%q: %v", other, err)
		}
	}
}
