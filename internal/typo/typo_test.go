package typo

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestDistance(t *testing.T) {
	for pair, want := range map[string]int{
		"/": 0, "a/": 1, "/ab": 2, "kitten/sitting": 3, "listen/listen": 0, "lisen/listen": 1, "tpoic/topic": 1,
	} {
		if a, b, _ := strings.Cut(pair, "/"); Distance(a, b) != want {
			t.Errorf("%s: %d, want %d", pair, Distance(a, b), want)
		}
	}
}

func TestOnlyCloseNamesAreSuggested(t *testing.T) {
	for name, want := range map[string]string{
		"lsit": "list", "LIST": "list", "desc": "describe", "delte": "delete",
		"de": "", "run": "", "": "", "destroy": "",
	} {
		if got := Nearest(name, []string{"man", "delete-before", "delete", "describe", "list"}); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}

func TestSlipsInACommandLine(t *testing.T) {
	for line, want := range map[string]string{
		"--token hush --token hush2":     "[--token is given more than once, and only the last counts] <nil>",
		"--follow false":                 "for that, write --follow=false] <nil>",
		"--token --follow":               "[--token has no value, so it takes --follow for one",
		"-output=json":                   "[-output is read as flags of one letter; did you mean --output?] <nil>",
		"--tokne=hush":                   "[] unknown flag --tokne; did you mean --token?",
		"--json":                         "[] unknown flag --json; did you mean -o json?",
		"--colour":                       "[] unknown flag --colour; see help",
		"-x":                             "[] unknown flag -x; see help",
		"--token hush --token hush":      "[] <nil>",
		"--header a --header b":          "[] <nil>",
		"false --follow -ojson":          "[] <nil>",
		"--token=--follow false":         "[] <nil>",
		"--token -follow":                "[] <nil>",
		"--follow -- false --follow off": "[] <nil>",
	} {
		set := pflag.NewFlagSet("", pflag.ContinueOnError)
		set.Usage = func() {}
		set.String("token", "", "")
		set.StringP("output", "o", "", "")
		set.StringArray("header", nil, "")
		set.Bool("follow", false, "")
		warnings, err := ParseFlags(set, strings.Fields(line), "see help")
		if got := fmt.Sprint(warnings, err); !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}
