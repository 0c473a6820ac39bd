// Package program is the frame that the tools share: exit statuses, the verdict, and a directory to work in.
package program

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"ayder/test/testkit/proc"
)

// Program is a tool whose options are of type O.
type Program[O any] struct {
	Name string
	// Parse declares the flags in f and reads them from args. An error is one of usage.
	Parse func(f *flag.FlagSet, args []string) (O, error)
	Do    func(o O, stdout io.Writer) error
	// Proves is what a checker has shown if Do succeeds. A checker ends its output with PASSED or FAILED.
	Proves string
}

// Run returns the exit status: 0 for success, 1 for a failure, and 2 for wrong usage.
func (p Program[O]) Run(args []string, stdout, stderr io.Writer) int {
	f := flag.NewFlagSet(p.Name, flag.ContinueOnError)
	f.SetOutput(stderr)
	o, err := p.Parse(f, args)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil {
		fmt.Fprintf(stderr, "%s: %v\n", p.Name, err)
		return 2
	}
	switch err := p.Do(o, stdout); {
	case err != nil && p.Proves != "":
		fmt.Fprintln(stdout, "FAILED:", err)
		return 1
	case err != nil:
		fmt.Fprintf(stderr, "%s: %v\n", p.Name, err)
		return 1
	case p.Proves != "":
		fmt.Fprintln(stdout, "PASSED:", p.Proves)
	}
	return 0
}

// Workplace is the server that a checker tests, and the directory that it works in.
type Workplace struct{ Bin, Dir string }

// Flags declares -bin and -dir.
func (w *Workplace) Flags(f *flag.FlagSet) {
	f.StringVar(&w.Bin, "bin", "", "the server's program; without one it is built")
	f.StringVar(&w.Dir, "dir", "", "directory to work in, which is left behind; without one a temporary one")
}

// Use fills in what the flags have left out, and calls work. If that fails, its files stay as evidence.
func (w *Workplace) Use(out io.Writer, work func() error) (err error) {
	if w.Dir == "" {
		if w.Dir, err = os.MkdirTemp("", filepath.Base(os.Args[0])+"-"); err != nil {
			return err
		}
		defer func() {
			if err == nil {
				err = os.RemoveAll(w.Dir)
			} else {
				fmt.Fprintln(out, "the files are left in", w.Dir)
			}
		}()
	}
	if w.Dir, err = filepath.Abs(w.Dir); err != nil {
		return err
	}
	if w.Bin == "" {
		if w.Bin, err = proc.Build(w.Dir); err != nil {
			return err
		}
	}
	return work()
}
