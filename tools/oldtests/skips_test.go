package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ayder/test/testkit"
)

func TestSkipsNeedAReason(t *testing.T) {
	_, err := parseSkips(skipsText)
	testkit.Must(t, err)
	for _, line := range []string{"a.py test_a", "a.py test_a | flaky", "a.py | internals: gone"} {
		if _, err := parseSkips(line); err == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}

func TestOnlyNeededSkipsPass(t *testing.T) {
	testkit.Slow(t)
	release := t.TempDir()
	testkit.Must(t, os.Mkdir(filepath.Join(release, "p"), 0o700))
	for name, text := range map[string]string{
		"go.mod":      "module m",
		"p/a_test.go": "package p\nimport \"testing\"\nfunc TestA(t *testing.T){}\nfunc TestB(t *testing.T) {t.Fail()}",
		"p/b_test.go": "package p\nvar _ = gone",
		"p/c_test.go": "package p",
	} {
		testkit.Must(t, os.WriteFile(filepath.Join(release, name), []byte(text), 0o600))
	}
	tr := tree{dir: t.TempDir(), code: t.TempDir(), release: release}
	testkit.Must(t, os.CopyFS(tr.dir, os.DirFS(release)))
	tr.skips = []skip{{"p/a_test.go", "TestB"}, {"p/b_test.go", ""}}
	testkit.Must(t, tr.checkSkipsExist())
	testkit.Must(t, tr.test(suite{"p", "."}, ""))

	tr.skips = []skip{{"p/a_test.go", "TestA"}, {"p/b_test.go", ""}, {"p/c_test.go", ""}}
	err := tr.test(suite{"p", "."}, "")
	for _, want := range []string{"stale: p/a_test.go TestA", "stale: p/c_test.go", "fix the code"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q in: %v", want, err)
		}
	}
	tr.skips[0].test = "TestC"
	if tr.checkSkipsExist() == nil {
		t.Error("a test that does not exist may be skipped")
	}
}
