package api

import (
	"bytes"
	"slices"
	"strings"
)

// withoutIgnored takes out of a produce's query what it says that a sender may add: the parameters of ignore_params,
// and that of echo. Neither a ticket nor the handler sees those.
//
// A parameter of the call always stays. So a ticket covers these two, and nothing added can change what is done.
func (r *route) withoutIgnored(query []byte) []byte {
	if !r.params.has(pEcho) || (!bytes.Contains(query, []byte("echo=")) && !bytes.Contains(query, []byte("_params="))) {
		return query
	}
	var patterns []string
	if list := formValue(query, "ignore_params"); len(list) > 0 && len(list) <= headerListMax {
		patterns = strings.Split(string(list), ",")
	}
	var echo requestField
	echo.parse(string(formValue(query, "echo")), inQuery) // parseQuery refuses a bad one
	if patterns = ignoredNames(patterns, echo); len(patterns) == 0 {
		return query
	}
	pairs := slices.DeleteFunc(bytes.Split(query, []byte("&")), func(pair []byte) bool {
		escaped, _, _ := bytes.Cut(pair, []byte("="))
		name := formText(escaped)
		return len(pair) > 0 && !r.params.has(paramOf(name)) && matchesAny(patterns, name)
	})
	return bytes.Join(pairs, []byte("&"))
}

func (x *exchange) hasIgnoredParams() bool {
	query, _ := x.splitTicket()
	return len(x.route.withoutIgnored(query)) < len(query)
}

// ignoredNames is the list of ignore_params, with the parameter that echo names.
func ignoredNames(list []string, echo requestField) []string {
	if echo.place == inQuery {
		return append(slices.Clip(list), echo.name)
	}
	return list
}

func matchesAny(patterns []string, name []byte) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		prefix, open := strings.CutSuffix(pattern, "*")
		return pattern == string(name) || (open && bytes.HasPrefix(name, []byte(prefix)))
	})
}
