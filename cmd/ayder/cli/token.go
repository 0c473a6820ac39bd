package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/pflag"

	ayder "ayder/client"
	"ayder/internal/auth"
	"ayder/internal/textfile"
	"ayder/internal/units"
)

var tokenCommands = []command{{
	name: "token create", args: "NAME GRANT...", count: [2]int{2, -1}, build: createToken, notes: tokenNotes,
	help: "Print a line with a random secret, for the server's file of tokens",
}, {
	name: "token check", args: "FILE", count: [2]int{1, 1}, build: checkTokens, notes: tokenCheckNotes,
	help: "Check a file of tokens before it is deployed",
}, {
	name: "token show", count: [2]int{0, 0}, build: showToken,
	help: "Show the name, the expiry and the grants of the token or JWT in use",
}}

const tokenNotes = `A grant is a role, or several joined by +. Then comes =NAME for one name, /PREFIX for
the names that begin so, or /* for all:

  ayder token create billing view=orders group=billing write/invoices. --expires 90d >>tokens

  view   read, and change nothing
  group  consume what the token may view, in the groups with these names
  read   view, and consume in any group
  write  produce, and change keys
  admin  manage topics, groups and the cluster

The secret is the text before the @. No server is asked: add the line to the file of every node.
`

func createToken(f *pflag.FlagSet) func(*session, []string) error {
	expires := f.String("expires", "", "when it expires: after a time like 90d, or on a date like 2030-01-31, in UTC")
	limits := f.String("limits", "", "its rate limits, like 'rate=1000/s;bytes=10M/s'")
	return func(s *session, args []string) error {
		if strings.ContainsAny(args[0], "=/;") {
			return usagef("the token's name comes before its grants, and has only A-Z a-z 0-9 . _ -")
		}
		scope := strings.Join(args[1:], ",") + ";name=" + args[0]
		if ttl, is := units.ParseDuration(*expires); is {
			*expires = time.Now().Add(ttl).UTC().Format(time.RFC3339)
		}
		if f.Changed("expires") {
			scope += ";expires=" + *expires
		}
		if *limits != "" {
			scope += ";" + *limits
		}
		line, err := auth.NewLine(scope, time.Now())
		if err != nil {
			return usageError{err}
		}
		if needsLineBreak(s.Out) {
			line = "\n" + line
		}
		if _, err := fmt.Fprintln(s.Out, line); err != nil {
			return err
		}
		s.warnOfIgnoredWords()
		return nil
	}
}

// outputFile returns a path by which out can be read, and its size, which is 0 unless it is a file. The shell has
// opened it only for writing.
func outputFile(out io.Writer) (path string, size int64) {
	file, ok := out.(*os.File)
	if !ok {
		return "", 0
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return "", 0
	}
	return fmt.Sprint("/dev/fd/", file.Fd()), info.Size()
}

// warnOfIgnoredWords is for the first real secret of a file, which takes the access of its plain words away.
func (s *session) warnOfIgnoredWords() {
	path, size := outputFile(s.Out)
	if size == 0 {
		return
	}
	if tokens, err := auth.ParseFile(textfile.OS, path); err == nil && tokens.IgnoredWords() != nil {
		s.warn("the server ignores line %d of this file, because a plain word without grants is no token beside a "+
			"real secret; see ayder token check", tokens.IgnoredWords()[0])
	}
}

// awaitsToken matches the end of a file that a token can follow: a line break, or a setting that a script has begun.
var awaitsToken = regexp.MustCompile(`(\n|(^|\s)[A-Z_]+=["']?|(^|\n)[^#\n]*: ?)$`)

// needsLineBreak reports whether out is a file whose last line would swallow a token. If the file cannot be read, it
// says yes, because an empty line does no harm.
func needsLineBreak(out io.Writer) bool {
	path, size := outputFile(out)
	if size == 0 {
		return false
	}
	readable, err := os.Open(path)
	if err != nil {
		return true
	}
	defer readable.Close()
	end := make([]byte, min(size, 256))
	_, err = readable.ReadAt(end, size-int64(len(end)))
	return err != nil || !awaitsToken.Match(end)
}

// tokenFromFile is the library's TokenFile, but also reads UTF-16, which Windows PowerShell's > writes.
func tokenFromFile(path string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		token, err := ayder.TokenFile(path)(ctx)
		if err == nil {
			return token, nil
		}
		if info, _ := os.Stat(path); info != nil && info.Mode().IsRegular() { // A pipe can be read only once.
			if text, _ := os.ReadFile(path); textfile.IsUTF16(text) {
				text, err = textfile.ToUTF8(text)
				token = string(auth.Unquote(text))
			}
		}
		return token, err
	}
}

func showToken(*pflag.FlagSet) func(*session, []string) error {
	return func(s *session, _ []string) error {
		body, _, err := s.client.do(s.ctx, getCall("/broker/token", nil))
		if err != nil {
			return err
		}
		if !s.tables {
			return s.printJSON(body)
		}
		var d auth.Description
		if err := decode(body, &d); err != nil {
			return err
		}
		var rows []string
		for _, g := range d.Grants {
			names := g.Name
			if g.Prefix != nil {
				names = *g.Prefix + "*"
			}
			rows = append(rows, printable(g.Roles)+"\t"+printable(names))
		}
		if err := s.showAnswer(body, view{"", "name subject issuer expires limits"}); err != nil {
			return err
		}
		fmt.Fprintln(s.Out)
		return s.table("ROLES\tNAMES", rows)
	}
}
