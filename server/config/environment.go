package config

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"ayder/internal/textfile"
	"ayder/internal/typo"
)

var (
	linkName = regexp.MustCompile(`_(SERVICE_(HOST|PORT(_\w+)?)|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)$`)
	linkURL  = regexp.MustCompile(`^(tcp|udp|sctp)://`)

	nextLine = regexp.MustCompile(`\r(#|[A-Z_]+=)`) // of an environment file, within a value

	// clientVariables are read by the client's commands, which often share an environment with the server.
	clientVariables = []string{"AYDER_SERVER", "AYDER_TOKEN", "AYDER_TOKEN_FILE", "AYDER_CA", "AYDER_PLAIN_TEXT"}

	// portVariables are the C program's. Hosting platforms set PORT, too.
	portVariables = []string{"RF_HTTP_PORT", "AYDER_HTTP_PORT", "PORT"}
)

// lookup also finds the first variable of an environment file when a byte order mark is stuck to its name.
func lookup(env func(string) string, name string) string {
	return cmp.Or(env(name), env(textfile.BOM+name))
}

// takeFallbackPort uses the first of portVariables that is a port. Other values are not an error, since they may be
// meant for another program.
func (c *Config) takeFallbackPort(env func(string) string) {
	for _, name := range portVariables {
		text := Clean(lookup(env, name))
		if text == "" || isServiceLink(name, text) {
			continue
		}
		if number(&c.Port, 1, portMax).set(text) == nil {
			return
		}
		c.note("%s=%q is not a port and is ignored", name, text)
	}
}

// isServiceLink recognizes variables that have our prefix but are not settings. For a Service named ayder (or
// ayder-something), Kubernetes puts AYDER_PORT=tcp://host:port, AYDER_SERVICE_HOST and more into every pod of the
// namespace; Docker's links do much the same.
func isServiceLink(name, text string) bool {
	return linkName.MatchString(name) || (strings.HasSuffix(name, "_PORT") && linkURL.MatchString(text))
}

// Unused finds the variables of environ (os.Environ) that look like settings and that Parse ignores: the names of those
// that the platform set, and a warning for each of the others. It shows no value, which may be a secret.
func Unused(environ []string) (links, warnings []string) {
	known := knownVariables()
	for _, pair := range environ {
		switch name, text, _ := strings.Cut(strings.TrimPrefix(pair, textfile.BOM), "="); {
		case slices.Contains(known, name) && !isServiceLink(name, text):
		case isServiceLink(name, text):
			if hasOurPrefix(name) {
				links = append(links, name)
			}
		case hasOurPrefix(name) || hasMistypedPrefix(asVariable(name), known):
			warning := name + " is not a setting and is ignored"
			if near := typo.Nearest(asVariable(name), known); near != "" {
				warning += "; did you mean " + near + "?"
			}
			warnings = append(warnings, warning)
		}
	}
	return links, warnings
}

// UnusedByClient warns of a typo in the variable for the server or the token, since the command would use the
// default. It leaves other names alone, because scripts have variables of their own.
func UnusedByClient(environ []string) (warnings []string) {
	for _, meant := range []string{"AYDER_SERVER", "AYDER_TOKEN"} {
		if slices.ContainsFunc(environ, func(pair string) bool { return strings.HasPrefix(pair, meant+"=") }) {
			continue
		}
		for _, pair := range environ {
			if name, _, _ := strings.Cut(pair, "="); typo.Distance(strings.ToUpper(name), meant) <= 1 {
				warnings = append(warnings, name+" is ignored; did you mean "+meant+"?")
			}
		}
	}
	return warnings
}

func knownVariables() (known []string) {
	for _, g := range table(new(Config)) {
		for _, s := range g.settings {
			known = append(known, s.env, s.alias())
		}
	}
	return slices.Concat(known, portVariables, clientVariables)
}

func hasOurPrefix(name string) bool {
	return strings.HasPrefix(name, "AYDER_") || strings.HasPrefix(name, "RF_")
}

// asVariable spells a name as ours are, without what a shell would have dropped.
func asVariable(name string) string {
	return strings.ToUpper(strings.NewReplacer("export ", "", " ", "", "-", "_", ".", "_").Replace(name))
}

// hasMistypedPrefix recognizes ADYER_PORT. RF_ is too short to tell its typos from the variables of other programs.
func hasMistypedPrefix(name string, known []string) bool {
	return slices.ContainsFunc(known, func(k string) bool {
		return strings.HasPrefix(k, "AYDER_") && typo.Distance(name, k) <= 1
	})
}
