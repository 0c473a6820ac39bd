// Command ayder is the server, its client and the tools for its data, in one binary. ayder --help lists the commands.
//
// This is the only place that reads flags and the environment. Exit status: 0 done, 1 failed, 2 wrong usage, 3 damage
// found, 78 (serve) wrong settings; package cli lists the client's other codes.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"ayder/cmd/ayder/cli"
	"ayder/internal/manual"
	"ayder/internal/typo"
	"ayder/internal/uring"
	"ayder/raftlog"
	"ayder/server/config"
)

// version is that of CHANGELOG.md's first section, with "-dev" until that is released. The Makefile reads it here. A
// release build sets both.
var (
	version  = "0.9.0-dev"
	revision = ""
)

// exitSettings is EX_CONFIG of sysexits.h. A supervisor must be able to tell wrong settings from a crash, after which
// Go exits with 2.
const exitSettings = 78

// clientFlag is one that other clients take before their command. Here it would be taken for a setting of the server.
var clientFlag = regexp.MustCompile(`^(--(server|token|token-file|ca|cluster|output)|-o)(=|$)`)

func main() { os.Exit(run(os.Args[1:])) }

// run chooses the subcommand; the first argument that is not a flag names it.
func run(args []string) int {
	if len(args) > 0 && isHelp(args[0]) {
		return help(args[1:])
	}
	command := "serve"
	if len(args) > 0 && slices.Contains(cli.Words(), args[0]) {
		return client(args)
	}
	if len(args) > 0 && clientFlag.MatchString(args[0]) {
		return report(usageError{errors.New("the command comes before its flags, as in ayder topic list --server URL")})
	}
	if len(args) > 0 && (!strings.HasPrefix(args[0], "-") || args[0] == "--version") {
		command, args = args[0], args[1:]
	}
	if status, ok := runTool(command, args); ok {
		return status
	}
	switch command {
	case "serve":
		return serve(args)
	case "version", "--version":
		printVersion()
		return 0
	case "man":
		return report(printManual(os.Stdout))
	case "completion":
		return report(printCompletion(os.Stdout, args))
	case "client":
		return report(cli.Help(os.Stdout))
	case manual.NamesCommand:
		for _, name := range cli.Complete(context.Background(), strings.Join(args, " "), clientEnv) {
			fmt.Println(name)
		}
		return 0
	}
	return report(usageError{fmt.Errorf("unknown command %q; %s", command, commandHint(command))})
}

// commandHint suggests a command for a word that is none.
func commandHint(word string) string {
	var first, whole []string
	for _, c := range program().Commands {
		group, last, _ := strings.Cut(c.Name, " ")
		first = append(first, group)
		if last == word {
			whole = append(whole, c.Name)
		}
	}
	if len(whole) > 0 {
		return "did you mean " + strings.Join(whole, ", or ") + "?"
	}
	return typo.Hint(word, append(first, "help"), "ayder --help lists the commands")
}

// warn prints what is allowed, but probably not meant.
func warn(warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(os.Stderr, "ayder: warning:", w)
	}
}

func isHelp(arg string) bool { return arg == "help" || arg == "--help" || arg == "-h" }

// help prints the help for the command that words name, or for the program. Flags are dropped, because one could take
// --help as its value.
func help(words []string) int {
	words = slices.DeleteFunc(words, func(word string) bool { return strings.HasPrefix(word, "-") })
	if len(words) > 0 {
		return run(append(words, "--help"))
	}
	_, err := fmt.Print(overview)
	return report(err)
}

func clientEnv(name string) string { return config.Clean(os.Getenv(name)) }

// client runs a client command. On SIGINT or SIGTERM it stores what it has read, commits what it has printed, and
// exits. A second signal exits immediately, unless it comes within a second of the first, because timeout(1) sends two.
func client(args []string) int {
	if os.Getpid() == 1 && len(args) > 1 && args[0] == "queue" && args[1] == "work" {
		return runBelowReaper()
	}
	warn(config.UnusedByClient(os.Environ()))
	env := clientEnv
	if args[0] == "health" {
		env = healthEnv
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	defer context.AfterFunc(ctx, func() {
		time.Sleep(time.Second)
		stop()
		fmt.Fprintln(os.Stderr, "ayder: finishing work in progress; interrupt again to quit immediately")
	})()
	return cli.Run(ctx, args, env, cli.Streams{
		In: os.Stdin, Out: os.Stdout, Err: os.Stderr,
		Terminal: isTerminal(os.Stderr), OutTerminal: isTerminal(os.Stdout),
	})
}

// isTerminal reports whether somebody may be looking at f.
func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// usageError is a mistake in the command line of a tool.
type usageError struct{ error }

func report(err error) int {
	var usage usageError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &usage):
		fmt.Fprintln(os.Stderr, "ayder:", err)
		return 2
	}
	fmt.Fprintln(os.Stderr, "ayder:", err)
	return 1
}

func printVersion() {
	fmt.Printf("ayder %s (%s) %s %s/%s, io_uring through %s\n",
		version, commit(), runtime.Version(), runtime.GOOS, runtime.GOARCH, uring.Implementation())
	fmt.Printf("between nodes: version %s\n", raftlog.NewestVersion)
	if err := uring.Probe(); err != nil {
		fmt.Printf("io_uring cannot be used here: %v\n", err)
	}
}

// commit is the revision that was built, as far as the build knows it.
func commit() string {
	if revision != "" {
		return revision
	}
	settings := map[string]string{}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			settings[s.Key] = s.Value
		}
	}
	return stampedRevision(settings)
}

// stampedRevision is the one that a plain go build has noted in its settings.
func stampedRevision(settings map[string]string) string {
	hash := settings["vcs.revision"]
	if hash == "" {
		return "unknown revision"
	}
	if settings["vcs.modified"] == "true" {
		return hash + "-dirty" // as the Makefile marks it
	}
	return hash
}
