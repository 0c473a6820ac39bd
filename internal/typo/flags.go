package typo

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// ParseFlags is set.Parse, with a warning for each thing that is allowed but probably not meant. The warnings repeat
// no value, which may be a secret. An error ends with help, unless it can suggest a flag in place of an unknown one.
func ParseFlags(set *pflag.FlagSet, args []string, help string) (warnings []string, err error) {
	warn := func(format string, args ...any) {
		if w := fmt.Sprintf(format, args...); !slices.Contains(warnings, w) {
			warnings = append(warnings, w)
		}
	}
	values := map[string]string{}
	err = set.ParseAll(args, func(f *pflag.Flag, value string) error {
		_, many := f.Value.(pflag.SliceValue)
		if earlier, twice := values[f.Name]; twice && !many && earlier != value {
			warn("--%s is given more than once, and only the last counts", f.Name)
		}
		values[f.Name] = value
		return set.Set(f.Name, value)
	})
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		next := ""
		if i+1 < len(args) {
			next = args[i+1]
		}
		switch f, word := longFlag(set, args[i]), strings.ToLower(next); {
		case f == nil && strings.HasPrefix(args[i], "-") && longFlag(set, "-"+flagName(args[i])) != nil:
			warn("%s is read as flags of one letter; did you mean -%[1]s?", flagName(args[i]))
		case f == nil:
		case f.NoOptDefVal == "":
			if other := longFlag(set, flagName(next)); other != nil { // as an empty variable of a script leaves it
				warn("--%s has no value, so it takes --%s for one; if that is meant, join them with =",
					f.Name, other.Name)
			}
			i++
		case word == "true" || word == "false":
			warn("%s is an argument, and not the value of --%s; for that, write --%[2]s=%[1]s", word, f.Name)
		}
	}
	if unknown, is := errors.AsType[*pflag.NotExistError](err); is {
		err = unknownFlag(set, unknown, help)
	} else if err != nil {
		err = fmt.Errorf("%w; %s", err, help)
	}
	return warnings, err
}

// longFlag returns the flag if arg is nothing but its name after two dashes.
func longFlag(set *pflag.FlagSet, arg string) *pflag.Flag {
	if name, ok := strings.CutPrefix(arg, "--"); ok {
		return set.Lookup(name)
	}
	return nil
}

func flagName(arg string) string {
	name, _, _ := strings.Cut(arg, "=")
	return name
}

func unknownFlag(set *pflag.FlagSet, e *pflag.NotExistError, help string) error {
	name := e.GetSpecifiedName()
	if e.GetSpecifiedShortnames() != "" {
		return fmt.Errorf("unknown flag -%s; %s", name, help)
	}
	var known []string
	set.VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
	switch near := Nearest(name, known); {
	case name == "json" && set.Lookup("output") != nil: // which is more often wanted than --json-answer
		help = "did you mean -o json?"
	case near != "":
		help = "did you mean --" + near + "?"
	}
	return fmt.Errorf("unknown flag --%s; %s", name, help)
}
