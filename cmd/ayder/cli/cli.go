package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"ayder/internal/typo"
	"ayder/internal/units"
)

// Streams are what a command reads and writes. Some commands write from several goroutines, as files allow.
type Streams struct {
	In          io.Reader
	Out         io.Writer
	Err         io.Writer
	Terminal    bool // Err is one: progress is shown there
	OutTerminal bool // Out is one: a person reads it, not a script
}

// command is one line of the table.
//
// A command declares its flags in build, which returns the function to run. That keeps a flag's variable, help and use
// together.
type command struct {
	name  string // "topic create"
	args  string // as help shows them
	count [2]int // fewest and most arguments; most -1: any number
	help  string
	notes string // that --help prints below the flags
	nodes bool   // it is about the very nodes that it asks
	waits bool   // it retries without end unless --retry is set
	build func(f *pflag.FlagSet) func(s *session, args []string) error

	outputs []string // that -o takes, if more than json and table; the first is the default
}

// commands is every command there is.
func commands() []command {
	var all []command
	for _, part := range [][]command{
		searchCommands, streamCommands, ticketCommands, atomicCommands, benchCommands,
		topicCommands, produceCommands, consumeCommands, groupCommands, kvCommands, healthCommands, queryCommands,
		pipelineCommands, queueCommands, workCommands, pushCommands, backupCommands, eraseCommands, clusterCommands,
		scheduleCommands, linkCommands, routeCommands, tokenCommands,
	} {
		all = append(all, part...)
	}
	return all
}

// Words are the first words of all commands.
func Words() (words []string) {
	for _, c := range commands() {
		word, _, _ := strings.Cut(c.name, " ")
		if len(words) == 0 || words[len(words)-1] != word {
			words = append(words, word)
		}
	}
	return words
}

// session is one run of a command.
type session struct {
	ctx context.Context
	Streams
	client   *client
	output   string // -o
	json     bool   // answers are printed as they are
	tables   bool   // a person reads them
	quiet    bool
	getenv   func(string) string
	server   string
	cluster  string
	token    string
	caFile   string
	retry    time.Duration
	minBatch uint64
	command  *command

	tokenFile string // if set, it counts instead of token
	noToken   bool   // none was given, so token is the default

	inCluster []*url.URL // the given servers, if --cluster has replaced them but names their own cluster
}

// Run runs a command; args starts with its first word. getenv gives the environment (AYDER_SERVER, AYDER_TOKEN,
// AYDER_TOKEN_FILE, AYDER_CA). The result is the exit code that the package's documentation lists.
func Run(ctx context.Context, args []string, getenv func(string) string, streams Streams) int {
	streams.In = newInterruptible(ctx, streams.In)
	s := &session{ctx: ctx, Streams: streams, getenv: getenv}
	err := s.run(args)
	if s.noToken && refusal(err).Status == http.StatusUnauthorized {
		err = fmt.Errorf("%w; no token was given, so the default, %s, was sent: "+
			"give one with --token, --token-file or AYDER_TOKEN", err, tokenDefault)
	}
	var usage usageError
	switch {
	case err == nil || errors.Is(err, pflag.ErrHelp):
		return 0
	case errors.As(err, &usage):
		fmt.Fprintln(streams.Err, "ayder:", err)
		return exitUsage
	}
	if !errors.Is(err, context.Canceled) || errors.Is(err, errUncertain) {
		fmt.Fprintln(streams.Err, "ayder:", err)
	}
	return exitCode(err)
}

// Exit codes besides 0.
const (
	exitFailed   = 1
	exitUsage    = 2
	exitDamaged  = 3
	exitNotFound = 4
	exitConflict = 5
	exitDenied   = 6
)

func exitCode(err error) int {
	if errors.Is(err, errIncomplete) {
		return exitDamaged
	}
	if errors.As(err, new(conflictError)) {
		return exitConflict
	}
	var e *responseError
	if !errors.As(err, &e) || e.Code == "uncertain" { // A conflict would say that nothing was stored.
		return exitFailed
	}
	switch e.Status {
	case http.StatusNotFound, http.StatusGone:
		return exitNotFound
	case http.StatusConflict, http.StatusPreconditionFailed:
		return exitConflict
	case http.StatusUnauthorized, http.StatusForbidden:
		return exitDenied
	}
	return exitFailed
}

// usageError is a mistake in the command line.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

func (s *session) run(args []string) error {
	c, rest, err := findCommand(args)
	if err != nil {
		return err
	}
	if c == nil {
		return s.list(args[0])
	}
	flags, do := s.flags(c)
	help := "see ayder " + c.name + " --help"
	if c.name == "sql" {
		rest = spareComments(rest)
	}
	warnings, err := typo.ParseFlags(flags, rest, help)
	for _, w := range warnings {
		s.warn("%s", w)
	}
	if errors.Is(err, pflag.ErrHelp) {
		s.usage(flags)
		return err
	} else if err != nil {
		return usagef("%s", flagMistake(err, help))
	}
	if n := flags.NArg(); n < c.count[0] || (c.count[1] >= 0 && n > c.count[1]) {
		return usagef("usage: ayder %s %s", c.name, c.args)
	}
	if err := s.setUp(flags); err != nil {
		return err
	}
	if c.nodes && s.cluster != "" {
		if err := s.useClusterNodes(); err != nil {
			return err
		}
	}
	return s.withCluster(do(s, flags.Args()))
}

// flags declares a command's flags, and returns what runs it once they are parsed.
func (s *session) flags(c *command) (*pflag.FlagSet, func(*session, []string) error) {
	s.command = c
	flags := pflag.NewFlagSet(c.name, pflag.ContinueOnError)
	flags.SetOutput(s.Err)
	flags.SortFlags = false
	flags.Usage = func() {}
	do := c.build(flags)
	s.addCommonFlags(flags)
	if c.outputs != nil {
		flags.Lookup("output").Usage = fmt.Sprintf("output format, `%s` (default %s)",
			strings.Join(c.outputs, "|"), c.outputs[0])
	}
	if c.waits {
		s.retry = 0 // help shows no default
		flags.Lookup("retry").Usage = "how long to retry while no server responds; without end unless this is set"
	}
	flags.VisitAll(func(flag *pflag.Flag) { useUnits(flag, units.ParseDuration) })
	return flags, do
}

// setUp applies the flags that every command has.
func (s *session) setUp(flags *pflag.FlagSet) (err error) {
	switch outputs := s.command.outputs; {
	case s.output == "", s.output == "json", s.output == "table", slices.Contains(outputs, s.output):
	case outputs != nil:
		return usagef("--output %q is none of %s", s.output, strings.Join(outputs, ", "))
	default:
		return usagef("--output %q is not json or table", s.output)
	}
	flags.Visit(s.warnOfSize)
	s.json = s.json || s.output == "json"
	s.tables = !s.json && (s.OutTerminal || s.output == "table")
	if err := s.chooseToken(flags); err != nil {
		return err
	}
	if s.client, err = newClient(s.server, s.token, s.caFile, s.retry, s.notice); err == nil {
		s.client.useTokenFile(s.tokenFile)
		s.client.failFast.Store(!flags.Changed("retry"))
		s.client.minBatch, s.client.cluster = s.minBatch, s.cluster
	}
	if s.client != nil {
		for _, w := range s.client.warnings {
			s.warn("%s", w)
		}
	}
	return err
}

// chooseToken decides between the token and its file: a flag wins over a variable. It reads the file once, so that a
// wrong path is not retried.
func (s *session) chooseToken(flags *pflag.FlagSet) error {
	switch token, file := flags.Changed("token"), flags.Changed("token-file"); {
	case token && file:
		return usagef("give either --token or --token-file, not both")
	case token || (!file && s.tokenFile == ""):
		s.tokenFile, s.noToken = "", !token && s.getenv("AYDER_TOKEN") == ""
		return nil
	case !file && s.getenv("AYDER_TOKEN") != "":
		s.warn("AYDER_TOKEN_FILE is ignored, because AYDER_TOKEN is set")
		s.tokenFile = ""
		return nil
	}
	token, err := tokenFromFile(s.tokenFile)(s.ctx)
	if err != nil {
		return usagef("--token-file or AYDER_TOKEN_FILE: %v", err)
	}
	if info, err := os.Stat(s.tokenFile); err == nil && !info.Mode().IsRegular() { // A pipe can be read only once.
		s.token, s.tokenFile = token, ""
	}
	return nil
}

// findCommand splits args into a command and its arguments. No command and no error: a group's name alone, or with
// --help.
func findCommand(args []string) (*command, []string, error) {
	all := commands()
	for n := min(len(args), 2); n > 0; n-- {
		name := strings.Join(args[:n], " ")
		for i := range all {
			if all[i].name == name {
				return &all[i], args[n:], nil
			}
		}
	}
	if len(args) == 1 || args[1] == "--help" || args[1] == "-h" || args[1] == "help" {
		return nil, nil, nil
	}
	var verbs []string
	for _, c := range all {
		if verb, ok := strings.CutPrefix(c.name, args[0]+" "); ok {
			verbs = append(verbs, verb)
		}
	}
	return nil, nil, usagef("unknown command %q; %s", strings.Join(args[:2], " "),
		typo.Hint(args[1], verbs, "ayder "+args[0]+" is followed by one of "+strings.Join(verbs, ", ")))
}

// list prints the commands that begin with word.
func (s *session) list(word string) error {
	for _, c := range commands() {
		if strings.HasPrefix(c.name, word+" ") {
			fmt.Fprintf(s.Out, "  ayder %s %s\n        %s\n", c.name, c.args, c.help)
		}
	}
	return nil
}

func (s *session) usage(flags *pflag.FlagSet) {
	fmt.Fprintf(s.Out, "ayder %s %s\n\n%s.\n\n%s", s.command.name, s.command.args, s.command.help, flags.FlagUsages())
	if s.command.notes != "" {
		fmt.Fprintf(s.Out, "\n%s", s.command.notes)
	}
}

func (s *session) addCommonFlags(f *pflag.FlagSet) {
	f.StringVar(&s.server, "server", s.env("AYDER_SERVER", serverDefault),
		"server URL, or a comma-separated list to try in turn [AYDER_SERVER]")
	f.StringVar(&s.cluster, "cluster", "", "send the command to this one of the clusters that ayder routes shows")
	f.StringVar(&s.token, "token", s.env("AYDER_TOKEN", tokenDefault), "bearer token [AYDER_TOKEN]")
	f.Lookup("token").DefValue = tokenDefault // help does not show a secret
	f.StringVar(&s.tokenFile, "token-file", s.env("AYDER_TOKEN_FILE", ""),
		"file with the token, which is read again while the command runs [AYDER_TOKEN_FILE]")
	f.StringVar(&s.caFile, "ca", s.env("AYDER_CA", ""), "file of certificates to trust for https [AYDER_CA]")
	f.DurationVar(&s.retry, "retry", retryDefault,
		"how long to retry while no server responds; reads wait for a server to start only if this is set")
	f.Uint64Var(&s.minBatch, "min-batch-id", 0, "make reads see the write that returned this batch_id, on any node")
	f.StringVarP(&s.output, "output", "o", "", "output format, `json|table`; "+
		"the default depends on whether output is a terminal")
	f.BoolVar(&s.json, "json-answer", false, "print the server's responses unchanged")
	f.BoolVarP(&s.quiet, "quiet", "q", false, "suppress progress, notices and, on a terminal, confirmations")
}

func (s *session) env(name, initial string) string {
	if v := s.getenv(name); v != "" {
		return v
	}
	return initial
}

// noticing is needed because the library's goroutines give notices too.
var noticing sync.Mutex

// notice tells the user something that is no error.
func (s *session) notice(format string, args ...any) {
	if !s.quiet {
		noticing.Lock()
		defer noticing.Unlock()
		fmt.Fprintf(s.Err, format+"\n", args...)
	}
}

// explain is a notice that only a person needs. A script may read both streams as one, so it gets none.
func (s *session) explain(text string) {
	if s.Terminal {
		s.notice("%s", text)
	}
}

// warn tells the user of what is probably a mistake, even with --quiet.
func (s *session) warn(format string, args ...any) {
	fmt.Fprintf(s.Err, "ayder: warning: "+format+"\n", args...)
}

// Help prints one line per command.
func Help(w io.Writer) error {
	all := commands()
	sort.SliceStable(all, func(i, j int) bool { return all[i].name < all[j].name })
	for _, c := range all {
		if _, err := fmt.Fprintf(w, "  ayder %s %s\n        %s\n", c.name, c.args, c.help); err != nil {
			return err
		}
	}
	return nil
}
