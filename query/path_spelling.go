package query

import (
	"slices"
	"strings"
)

// indexed returns p with every name[0][1] split into its parts.
//
// A field has other spellings: `log.level` is also the member "log.level", and `items[0]` is also items.0. These are
// looked up like aliases, so they work in every format, and the plain path wins if a message has it.
func (p Path) indexed() Path {
	var all Path
	for _, name := range p {
		at := len(all)
		for strings.HasSuffix(name, "]") {
			open := strings.LastIndexByte(name, '[')
			if open < 0 || arrayIndex(name[open+1:len(name)-1]) < 0 {
				break
			}
			all, name = slices.Insert(all, at, name[open+1:len(name)-1]), name[:open]
		}
		if name != "" {
			all = slices.Insert(all, at, name)
		}
	}
	return all
}

// dotted lists the paths in which some of p's dots are part of a name; those that nest earlier come first. Their number
// doubles with each dot, so in a long path only the last name may have dots.
func (p Path) dotted() (all []Path) {
	for joined := uint64(1); joined < 1<<(len(p)-1); joined++ { // a bit for each dot, the lowest for the last
		other := Path{p[0]}
		for i, name := range p[1:] {
			if joined>>(len(p)-2-i)&1 == 1 {
				other[len(other)-1] += "." + name
			} else {
				other = append(other, name)
			}
		}
		all = append(all, other)
		if len(p) > dottedNamesMax {
			joined *= 2
		}
	}
	return all
}
