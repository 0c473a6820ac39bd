// Command certs is ayder certs on its own, for scripts that run before the server is built. Flags take one dash or two.
//
// Exit status: 0 done, 1 failed, 2 wrong usage.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"

	command "ayder/internal/certs"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	f := flag.NewFlagSet("certs", flag.ContinueOnError)
	f.SetOutput(stderr)
	issue := command.Command(f)
	if err := f.Parse(args); errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil {
		return 2
	}
	err := issue(f.Args(), stdout)
	if err == nil {
		return 0
	}
	fmt.Fprintln(stderr, "certs:", err)
	if errors.As(err, new(command.UsageError)) {
		return 2
	}
	return 1
}
