package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ayder/cmd/ayder/cli"
	"ayder/internal/manual"
	"ayder/server/config"
	"ayder/test/testkit"
)

func TestTheOverviewListsEveryCommand(t *testing.T) {
	for _, c := range program().Commands {
		if word, _, _ := strings.Cut(c.Name, " "); !strings.Contains(overview, "\n  "+word+" ") {
			t.Errorf("the overview lacks %s", word)
		}
	}
}

// The manual names every command, flag and setting, and is a page that man can show.
func TestManualPage(t *testing.T) {
	page := string(program().Page())
	plain := strings.ReplaceAll(page, `\-`, "-")
	for _, c := range cli.Describe() {
		if !strings.Contains(plain, "ayder "+c.Name) {
			t.Errorf("the command %s is missing", c.Name)
		}
		for _, f := range c.Flags {
			if !strings.Contains(plain, "--"+f.Name) {
				t.Errorf("%s: the flag %s is missing", c.Name, f.Name)
			}
		}
	}
	for _, g := range config.Describe() {
		for _, s := range g.Flags {
			if !strings.Contains(plain, s.Env) {
				t.Errorf("the setting %s is missing", s.Env)
			}
		}
	}
	file := filepath.Join(t.TempDir(), "ayder.1")
	testkit.Must(t, os.WriteFile(file, []byte(page), 0o600))
	if mandoc, err := exec.LookPath("mandoc"); err == nil {
		out, _ := exec.CommandContext(t.Context(), mandoc, "-Tlint", "-W", "warning", file).CombinedOutput()
		for line := range strings.Lines(string(out)) {
			if !strings.Contains(line, "missing date") { // so that the same source gives the same page
				t.Error(line)
			}
		}
	}
}

// bash, asked as it asks itself, completes commands, their second words and their flags.
func TestCompletionInBash(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip(err)
	}
	script := "ayder() { :; }\n" + string(program().Completion("bash")) // no server is asked for names
	for _, c := range []struct{ typed, want string }{
		{"top", "topic"},
		{"topic cr", "create"},
		{"topic create --part", "--partitions"},
		{"topic create events --part", "--partitions"},
		{"consume --off", "--offset"},
		{"consume events --off", "--offset"},
		{"serve --data", "--data-dir"},
		{"--data", "--data-dir"},
		{"compl", "completion"},
	} {
		words := strings.Split(c.typed, " ")
		ask := fmt.Sprintf("%s\nCOMP_WORDS=(ayder %s); COMP_CWORD=%d; _ayder; printf '%%s\\n' \"${COMPREPLY[@]}\"",
			script, c.typed, len(words))
		out, err := exec.CommandContext(t.Context(), bash, "-c", ask).CombinedOutput()
		if got := strings.Fields(string(out)); err != nil || len(got) != 1 || got[0] != c.want {
			t.Errorf("%q is completed to %q (%v), not %s", c.typed, out, err, c.want)
		}
	}
}

func TestCompletionParses(t *testing.T) {
	for _, shell := range manual.Shells {
		var script bytes.Buffer
		if err := printCompletion(&script, []string{shell}); err != nil || script.Len() < 1000 {
			t.Fatal(shell, err, &script)
		}
		if _, err := exec.LookPath(shell); err != nil {
			continue
		}
		cmd := exec.CommandContext(t.Context(), shell, "-n")
		cmd.Stdin = &script
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", shell, err, out)
		}
	}
}
