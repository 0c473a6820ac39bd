package cli

import (
	"sort"

	"github.com/spf13/pflag"

	"ayder/internal/manual"
)

// Describe lists the commands and their flags, for the manual and for shells.
func Describe() (all []manual.Command) {
	for _, c := range commands() {
		flags, _ := (&session{getenv: func(string) string { return "" }}).flags(&c)
		all = append(all, manual.Command{Name: c.name, Args: c.args, Help: c.help, Flags: DescribeFlags(flags)})
	}
	sort.SliceStable(all, func(i, j int) bool { return all[i].Name < all[j].Name })
	return all
}

// DescribeFlags lists a command's flags.
func DescribeFlags(flags *pflag.FlagSet) (all []manual.Flag) {
	flags.VisitAll(func(f *pflag.Flag) {
		kind, help := pflag.UnquoteUsage(f)
		all = append(all, manual.Flag{Name: f.Name, Kind: kind, Default: shownDefault(f), Help: help})
	})
	return all
}

// shownDefault is a flag's default where it says something.
func shownDefault(f *pflag.Flag) string {
	switch f.DefValue {
	case "false", "0", "0s", "[]":
		return ""
	}
	return f.DefValue
}
