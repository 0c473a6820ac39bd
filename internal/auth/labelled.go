package auth

import "regexp"

// A secret may have a label, as in admin=Zk3vQ9xT1mB7cR5nW2yH. That has the form of a grant or an option, and only its
// value tells them apart: people make names of a few words, and secrets of random characters.

// idPattern is a hex number, a UUID or a ULID.
const idPattern = `(?i:[0-9a-f]+|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|0[0-9a-hjkmnp-tv-z]{25})`

var (
	// labelled leaves out audience= and sub=, whose values are often random and yet public.
	labelled = regexp.MustCompile(`^(?:` + grantRoles + `|(?i:name|expires|rate|burst|daily|bytes|remote))=(.{16,})$`)

	idValue = regexp.MustCompile(`^` + idPattern + `$`)

	// randomName matches names that are random and yet public, because topics and services are often named after ids.
	// Of the grants for a valid topic, only admin= is a likely label for a secret that has all roles.
	randomName = regexp.MustCompile(`^(?i:(admin|name|remote)=` + idPattern +
		`|(view|group|read|write|admin\+)[a-z+]*=[\w.-]+)$`)

	// composed matches what is no secret, even with a random part: a word beside an id, a time, a list, or a name with
	// many separators.
	composed = regexp.MustCompile(`^([A-Z]?[a-z]{3,}|[A-Z]{4,})[._/:%-]|[._/-][a-z]{4,}$|^\d{4}-\d\d-|` +
		`[,;][a-z+]{4,}|^[\w/-]*\.[\w./*{}-]*$|^[a-z0-9]+([_/-][a-z0-9]*)+$|^([[:alnum:]]{1,8}([_/-]|$))+$`)

	// usualPair matches two characters that often follow each other in a word or a number.
	usualPair = regexp.MustCompile(`(?i)\d\d|[aeiou][bcdfglmnprstv]|[bcdfghklmnprstvw][aeiou]|[cst]h|[bp]l|[cgpt]r|` +
		`[cnrs]t|[nrst]s|[alrt]y|n[cdg]|e[aex]|o[ouw]|ai|io|ck|ll|mp|rd|qu|ue`)
)

// isLabelledSecret reports whether a text is a label and a random value.
func isLabelledSecret(text []byte) bool {
	match := labelled.FindSubmatch(text)
	if match == nil || randomName.Match(text) {
		return false
	}
	value := match[len(match)-1]
	return idValue.Match(value) || (!composed.Match(value) && looksRandom(value))
}

// looksRandom counts the pairs of neighbouring characters that are unusual in a word. That is most of them in random
// text. A name may have 40%, and a few more for a version or an abbreviation.
func looksRandom(value []byte) bool {
	odd, pairs := 0, len(value)-1
	for i := range pairs {
		if lowerThenUpper := value[i] >= 'a' && value[i+1] < 'a'; lowerThenUpper || !usualPair.Match(value[i:i+2]) {
			odd++
		}
	}
	return odd > pairs*2/5+4
}
