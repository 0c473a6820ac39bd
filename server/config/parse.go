package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"ayder/internal/auth"
	"ayder/internal/typo"
)

// ErrHelp is returned by Parse when --help or -h was given.
var ErrHelp = errors.New("help requested")

// Parse reads the settings from args (without the program's name), then env (os.Getenv), then the defaults. It checks
// each value individually; Resolve checks them against each other. All errors are joined into one.
//
// Flags, environment and defaults all arrive as text and are parsed the same way, so that an error can always name
// where the value came from.
func Parse(args []string, env func(string) string) (Config, error) {
	var c Config
	groups := table(&c)
	flags, err := c.parseFlags(args, groups)
	if err != nil {
		return Config{}, err
	}
	var faults []error
	var given []string
	for _, g := range groups {
		for i := range g.settings {
			source, text, err := g.settings[i].fill(flags, env)
			faults = append(faults, err)
			if source != "" {
				c.given += " " + g.settings[i].flag + " "
				c.warnOfValue(&g.settings[i], source, text)
			}
			if g.title == clusterTitle && g.settings[i].flag != haSwitch && source != "" {
				given = append(given, source)
			}
		}
	}
	if c.Compat == "c" && !c.isSet("commit-is") {
		c.CommitIs = "last"
	}
	if !c.isSet("listen") && !c.isSet("port") && !c.HAEnabled {
		c.takeFallbackPort(env)
	}
	c.Listen = cmp.Or(c.Listen, c.ListenDefault)
	c.Backup.takeUsualVariables(env)
	c.Tier.takePlatformVariables(env)
	c.clusterGiven = strings.Join(given, ", ")
	if err := errors.Join(faults...); err != nil {
		return Config{}, err
	}
	return c, nil
}

// isSet reports whether a setting was given, by its flag or by its variable.
func (c *Config) isSet(flag string) bool { return strings.Contains(c.given, " "+flag+" ") }

// fill stores the setting's value from the source that wins. It returns the value's text and the source: a flag, a
// variable, or "" for the default.
func (s *setting) fill(flags map[string]*rawFlag, env func(string) string) (source, text string, err error) {
	if f := flags[s.flag]; f != nil && f.given {
		source, text = "--"+s.flag, s.clean(f.text)
		return source, text, s.store(text, source)
	}
	if text, source, err = s.fromEnv(env); err != nil {
		return "", "", err
	}
	if nextLine.MatchString(text) && !s.namesFile(text) {
		return "", "", fmt.Errorf(
			"%s holds several lines that end in CR alone; save the environment file with LF", source)
	}
	if text != "" {
		return source, text, s.store(text, source)
	}
	if err := s.to.set(s.initial); err != nil {
		panic("bug: the default of " + s.env + " is not valid: " + err.Error())
	}
	return "", "", nil
}

// fromEnv reads the setting's variable under either prefix.
func (s *setting) fromEnv(env func(string) string) (text, name string, err error) {
	alias := s.alias()
	read := func(name string) string {
		text := lookup(env, name)
		if isServiceLink(name, text) || s.isBlank(text) {
			return ""
		}
		return s.clean(text)
	}
	text, other := read(s.env), read(alias)
	switch {
	case text == "":
		return other, alias, nil
	case other != "" && other != text:
		return "", "", fmt.Errorf("%s and %s are both set, to different values", s.env, alias)
	}
	return text, s.env, nil
}

// isBlank recognizes what is left of "NAME=" in a file with Windows line ends. It counts as unset, with the exceptions
// that Clean and clean explain.
func (s *setting) isBlank(text string) bool {
	return text == "\r" && !strings.HasPrefix(s.env, "AYDER_BEARER_TOKENS") && !s.namesFile(text)
}

// namesFile reports whether the setting is a path, and text one that exists.
func (s *setting) namesFile(text string) bool {
	if _, isPath := s.to.(pathValue); !isPath {
		return false
	}
	_, err := os.Lstat(text)
	return err == nil
}

// Clean drops white space and quotes around a value. It never reduces a value to the empty string, because blank tokens
// must not mean dev mode.
func Clean(text string) string { return cmp.Or(string(auth.Unquote([]byte(text))), text) }

// clean is like Clean, but keeps a path that exists as written, or the server would open an empty log next to its real
// one.
func (s *setting) clean(text string) string {
	if bare := Clean(text); bare != text && !s.namesFile(text) {
		return bare
	}
	return text
}

// alias is the variable's name under the older prefix.
func (s *setting) alias() string {
	return "RF_" + strings.TrimPrefix(s.env, "AYDER_")
}

// store parses text; source is the flag or variable that an error names.
func (s *setting) store(text, source string) error {
	err := s.to.set(text)
	if err == nil {
		return nil
	}
	if _, hidden := s.to.(secretValue); hidden {
		return fmt.Errorf("%s: %w", source, err)
	}
	return fmt.Errorf("%s=%q: %w", source, text, err)
}

// rawFlag is a flag's text, unparsed. It is a pflag.Value.
type rawFlag struct {
	text  string
	given bool
}

func (f *rawFlag) String() string { return f.text }
func (f *rawFlag) Type() string   { return "" }

func (f *rawFlag) Set(text string) error {
	f.text, f.given = text, true
	return nil
}

// The C program's names for flags.
var (
	shortFlags  = map[string]string{"port": "p"}
	flagAliases = map[string]string{"workers": "loops"}
)

// parseFlags reads the command line into raw texts by flag name.
func (c *Config) parseFlags(args []string, groups []group) (map[string]*rawFlag, error) {
	set := pflag.NewFlagSet("ayder", pflag.ContinueOnError)
	set.Usage = func() {}
	set.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(flagAliases[name], name))
	})
	raw := make(map[string]*rawFlag)
	for _, g := range groups {
		for _, s := range g.settings {
			if s.flag == "" {
				continue
			}
			raw[s.flag] = &rawFlag{}
			f := set.VarPF(raw[s.flag], s.flag, shortFlags[s.flag], "")
			if _, isBool := s.to.(boolValue); isBool {
				f.NoOptDefVal = "true" // "--dev" alone
			}
		}
	}
	warnings, err := typo.ParseFlags(set, args, "serve --help lists all flags")
	if errors.Is(err, pflag.ErrHelp) {
		return nil, ErrHelp
	}
	if err == nil && set.NArg() > 0 {
		name, _, _ := strings.Cut(set.Arg(0), "=") // a variable that was put after the command may hold a secret
		err = fmt.Errorf("unexpected argument %q", name)
	}
	for _, w := range warnings {
		c.note("%s", w)
		if err != nil {
			err = fmt.Errorf("%w\n%s", err, w)
		}
	}
	return raw, err
}
