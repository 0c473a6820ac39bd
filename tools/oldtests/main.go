// Oldtests runs the latest release's own tests of the libraries and the command line, unchanged, against newer code.
// Today's tests change with the code, so they cannot show that a program written for the release has stopped working.
//
//	clients/install.sh
//	go run ./tools/oldtests [-code CHECKOUT] [-run PATTERN] [PACKAGE...]
//
// It works on a copy of the checkout. skips.txt lists the tests that are known to fail, and why.
package main

import (
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"

	"ayder/test/testkit/proc"
)

// suite is a package whose tests come from the release. Only those in the files that match are run.
type suite struct{ dir, files string }

var suites = []suite{
	{"client", "."},
	{"test/clients", "."},
	{"cmd/ayder", "."},
	{"cmd/ayder/cli", "."},
	{"test/integration", "^(client|library|cluster_command|routed_commands)_"},
	{"test/e2e", "^(commands|import|closed_pipe|settings)_"},
}

var latest = proc.Releases[len(proc.Releases)-1]

func main() {
	log.SetFlags(0)
	code := flag.String("code", ".", "the `checkout` that is tested")
	pattern := flag.String("run", "", "run only the Go tests whose names match this `pattern`")
	flag.Parse()
	if err := run(*code, *pattern, flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func run(code, pattern string, dirs []string) error {
	chosen := slices.DeleteFunc(slices.Clone(suites), func(s suite) bool {
		return len(dirs) > 0 && !slices.Contains(dirs, s.dir)
	})
	if len(chosen) < len(dirs) {
		return fmt.Errorf("the packages must be among %v", suites)
	}
	skips, err := parseSkips(skipsText)
	if err != nil {
		return err
	}
	scratch, err := os.MkdirTemp("", "ayder-oldtests-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	t, err := assemble(scratch, code)
	if err != nil {
		return err
	}
	t.skips = skips
	failures := []error{t.checkSkipsExist()}
	for _, s := range chosen {
		failures = append(failures, t.test(s, pattern))
	}
	if t.ran == 0 {
		failures = append(failures, errors.New("no test has run"))
	}
	return errors.Join(failures...)
}
