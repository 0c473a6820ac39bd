package cli

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"ayder/internal/auth"
	"ayder/internal/textfile"
)

const tokenCheckNotes = `It exits with 1 if a server would refuse the file, if a token can be guessed, or if a line
does not work as written. Likely typos, shared groups and tokens that expire are warnings.

It reads each keys-file=, but asks no server and no issuer. It prints no secret.
`

// tokenReport is what is wrong with a file of tokens.
type tokenReport struct {
	OK       bool     `json:"ok"`
	Errors   []string `json:"errors,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

func checkTokens(f *pflag.FlagSet) func(*session, []string) error {
	strict := f.Bool("strict", false, "exit with 1 after a warning too")
	return func(s *session, args []string) error {
		r := reportOnTokens(args[0])
		r.OK = len(r.Errors) == 0 && (!*strict || len(r.Warnings) == 0)
		if err := r.print(s); err != nil || r.OK {
			return err
		}
		return fmt.Errorf("%s has not passed the check", args[0])
	}
}

func reportOnTokens(path string) (r tokenReport) {
	tokens, err := auth.ParseFile(textfile.OS, path)
	if err != nil {
		return tokenReport{Errors: []string{err.Error()}}
	}
	for _, w := range tokens.Warnings() {
		text := "line " + w.Token + ": " + w.Reason
		if w.Harm == auth.Guessable || w.Harm == auth.Ineffective {
			r.Errors = append(r.Errors, text)
		} else {
			r.Warnings = append(r.Warnings, text)
		}
	}
	r.Warnings = append(r.Warnings, tokens.LikelyTypos()...)
	for _, shared := range tokens.SharedReads() {
		r.Warnings = append(r.Warnings, "line "+shared.Rule+": with "+shared.Grant+
			", every user can commit offsets and take jobs in the groups of others; write view instead of read")
	}
	for _, e := range tokens.ExpiringBefore(time.Now().Add(auth.ExpiryNotice)) {
		r.Warnings = append(r.Warnings, "line "+e.Token+": it is valid only until "+e.At.UTC().Format(time.RFC3339))
	}
	return r
}

func (r tokenReport) print(s *session) error {
	if s.json {
		return json.NewEncoder(s.Out).Encode(r)
	}
	for _, text := range r.Errors {
		fmt.Fprintln(s.Out, "error:", text)
	}
	for _, text := range r.Warnings {
		fmt.Fprintln(s.Out, "warning:", text)
	}
	_, err := fmt.Fprintf(s.Out, "errors: %d, warnings: %d\n", len(r.Errors), len(r.Warnings))
	return err
}
