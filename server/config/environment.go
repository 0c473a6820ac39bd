package config

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"ayder/internal/textfile"
)

var (
	linkName = regexp.MustCompile(`_(SERVICE_(HOST|PORT(_\w+)?)|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)$`)
	linkURL  = regexp.MustCompile(`^(tcp|udp|sctp)://`)

	nextLine = regexp.MustCompile(`\r(#|[A-Z_]+=)`) // of an environment file, within a value

	// clientVariables are read by the client's commands, which often share an environment with the server.
	clientVariables = []string{"AYDER_SERVER", "AYDER_TOKEN", "AYDER_CA"}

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
	known := slices.Clone(portVariables)
	for _, g := range table(new(Config)) {
		for _, s := range g.settings {
			known = append(known, s.env, s.alias())
		}
	}
	for _, pair := range environ {
		switch name, text, _ := strings.Cut(strings.TrimPrefix(pair, textfile.BOM), "="); {
		case !strings.HasPrefix(name, "AYDER_") && !strings.HasPrefix(name, "RF_"):
		case isServiceLink(name, text):
			links = append(links, name)
		case !slices.Contains(known, name) && !slices.Contains(clientVariables, name):
			warning := name + " is not a setting and is ignored"
			if near := nearest(name, known); near != "" {
				warning += "; did you mean " + near + "?"
			}
			warnings = append(warnings, warning)
		}
	}
	return links, warnings
}
