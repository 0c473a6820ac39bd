package cli

import (
	"testing"
	"time"

	"github.com/spf13/pflag"
)

func TestEveryDurationTakesDays(t *testing.T) {
	for _, c := range commands() {
		flags, _ := (&session{getenv: func(string) string { return "" }}).flags(&c)
		flags.VisitAll(func(flag *pflag.Flag) {
			if flag.Value.Type() != "duration" {
				return
			}
			err := flag.Value.Set("2d")
			if got, _ := flags.GetDuration(flag.Name); err != nil || got != 48*time.Hour {
				t.Errorf("%s --%s 2d is %v, %v", c.name, flag.Name, got, err)
			}
		})
	}
}

func TestHelpShowsHowLongACommandRetries(t *testing.T) {
	for _, c := range Describe() {
		want := retryDefault.String()
		if c.Name == "queue work" {
			want = ""
		}
		for _, flag := range c.Flags {
			if flag.Name == "retry" && flag.Default != want {
				t.Errorf("%s --retry shows the default %q, want %q", c.Name, flag.Default, want)
			}
		}
	}
}
