package program

import (
	"errors"
	"flag"
	"io"
	"strings"
	"testing"
)

func TestRun(t *testing.T) {
	p := Program[bool]{
		Name: "tool", Proves: "all is well",
		Parse: func(f *flag.FlagSet, args []string) (bool, error) {
			fail := f.Bool("fail", false, "")
			err := f.Parse(args)
			return *fail, err
		},
		Do: func(fail bool, _ io.Writer) error { return map[bool]error{true: errors.New("a fault")}[fail] },
	}
	for arg, want := range map[string]struct {
		code int
		said string
	}{
		"--":     {0, "PASSED: all is well"},
		"-fail":  {1, "FAILED: a fault"},
		"-h":     {0, "Usage of tool"},
		"-bogus": {2, "tool: flag provided but not defined"},
	} {
		var out strings.Builder
		if code := p.Run([]string{arg}, &out, &out); code != want.code || !strings.Contains(out.String(), want.said) {
			t.Errorf("%s: exit status %d: %s", arg, code, &out)
		}
	}
}
