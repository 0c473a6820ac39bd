package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var testFunc = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)

// test runs a suite, and checks that each of its skips is still needed.
func (t *tree) test(s suite, pattern string) error {
	pattern, subtests, _ := strings.Cut(pattern, "/")
	names, err := t.testsOf(s, pattern)
	if err != nil || len(names) == 0 {
		return err
	}
	skips := slices.DeleteFunc(slices.Clone(t.skips), func(k skip) bool { return filepath.Dir(k.file) != s.dir })
	var failures []error
	for _, k := range skips {
		if k.test == "" {
			failures = append(failures, t.take(t.code, k.file))
		}
	}
	for _, k := range skips {
		names = slices.DeleteFunc(names, func(name string) bool { return name == k.test })
		failures = append(failures, t.checkFails(k))
	}
	fmt.Printf("%s: %d tests of %s\n", s.dir, len(names), latest.Version)
	t.ran += len(names)
	cmd := t.goTest(s.dir, "20m", "^("+strings.Join(names, "|")+")$/"+subtests)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		failures = append(failures, fmt.Errorf("%s: %w: fix the code, or see tools/oldtests/skips.txt", s.dir, err))
	}
	return errors.Join(failures...)
}

// leftOut are the tests that build still older releases, because the copy has no history, and one that repeats
// others without sitecustomize.py.
var leftOut = regexp.MustCompile(`OldRelease|OnTheNewestPython`)

func (t *tree) testsOf(s suite, pattern string) (names []string, err error) {
	wanted, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	files, err := filepath.Glob(filepath.Join(t.release, s.dir, "*_test.go"))
	for _, file := range files {
		if !regexp.MustCompile(s.files).MatchString(filepath.Base(file)) {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for _, m := range testFunc.FindAllStringSubmatch(string(text), -1) {
			if wanted.MatchString(m[1]) && !leftOut.MatchString(m[1]) {
				names = append(names, m[1])
			}
		}
	}
	return names, err
}

func (t *tree) checkFails(k skip) (err error) {
	if k.test == "" {
		if err := t.take(t.release, k.file); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, t.take(t.code, k.file)) }()
	}
	if t.goTest(filepath.Dir(k.file), "2m", "^"+k.test+"$").Run() == nil {
		return fmt.Errorf("skips.txt is stale: %s %s no longer fails", k.file, k.test)
	}
	return nil
}

func (t *tree) goTest(dir, timeout, pattern string) *exec.Cmd {
	var skipped []string
	for _, k := range t.skips {
		skipped = append(skipped, k.test)
	}
	cmd := exec.Command("go", "test", "-vet=off", "-count=1", "-timeout", timeout, "-run", pattern, "./"+dir)
	cmd.Dir = t.dir
	cmd.Env = append(cmd.Environ(),
		"AYDER_TEST_ALL=1", "GOFLAGS="+os.Getenv("GOFLAGS")+" -trimpath -buildvcs=false",
		"OLDTESTS_SKIPS="+strings.Join(skipped, "\n"), "PYTHONPATH="+t.hooks,
		fmt.Sprintf("NODE_OPTIONS=--require %q", filepath.Join(t.hooks, "skips.cjs")))
	return cmd
}
