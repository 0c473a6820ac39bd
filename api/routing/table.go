package routing

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"ayder/broker/problem"
	"ayder/internal/remote"
)

// Main is the cluster of the names that no route covers.
const Main = "main"

const (
	routesMax = 1000
	lostWord  = "!lost" // in place of a prefix, gives up a cluster that can no longer be asked
)

var validPrefix = regexp.MustCompile(`^[\w.-][\w./-]{0,248}$`)

// Table gives every name to the cluster of its longest prefix. It is immutable.
type Table struct {
	Owners  map[string]string // by prefix; the empty one is always there
	Hash    string            // equal for equal routes, however they are written
	lost    []string          // clusters that nobody waits for; Hash does not cover them
	lengths []int             // of the prefixes, in ascending order
}

func newTable(owners map[string]string) *Table {
	t, sum := &Table{Owners: owners}, sha256.New()
	for _, prefix := range slices.Sorted(maps.Keys(owners)) {
		fmt.Fprintln(sum, prefix, owners[prefix])
		t.lengths = append(t.lengths, len(prefix))
	}
	slices.Sort(t.lengths)
	t.Hash, t.lengths = fmt.Sprintf("%.8x", sum.Sum(nil)), slices.Compact(t.lengths)
	return t
}

// parseTable reads lines with a prefix and a cluster.
func parseTable(text string) (*Table, error) {
	owners := map[string]string{"": Main}
	var lost []string
	for line, words := range remote.Lines(text) {
		var err error
		switch prefix := words[0]; {
		case len(words) != 2:
			err = errors.New(`want a prefix and the name of a cluster, such as "shop. a"`)
		case prefix == lostWord:
			lost = append(lost, words[1])
			continue
		case !validPrefix.MatchString(prefix):
			err = fmt.Errorf("prefix %q: want the beginning of a name, of A-Z a-z 0-9 . _ - / and no wildcard", prefix)
		case owners[prefix] != "":
			err = fmt.Errorf("prefix %q is listed twice", prefix)
		case len(owners) > routesMax:
			err = fmt.Errorf("there are more than %d routes", routesMax)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
		owners[words[0]] = words[1]
	}
	t := newTable(owners)
	for _, name := range lost {
		if slices.Contains(t.clusters(), name) {
			return nil, fmt.Errorf("cluster %s is marked %s, but the routes give it names", name, lostWord)
		}
	}
	t.lost = lost
	return t, nil
}

// Owner returns the cluster of a name. It does not allocate.
func (t *Table) Owner(name []byte) string {
	for _, n := range slices.Backward(t.lengths) {
		if owner, found := t.Owners[string(name[:min(n, len(name))])]; found {
			return owner
		}
	}
	return ""
}

// CheckPattern refuses a glob that could match names of several clusters. Otherwise they all have the glob's Owner.
func (t *Table) CheckPattern(glob string) error {
	fixed, _, goesOn := strings.Cut(glob, "*")
	own, other := t.Owner([]byte(fixed)), ""
	for prefix, owner := range t.Owners {
		if goesOn && owner != own && strings.HasPrefix(prefix, fixed) && !strings.Contains(prefix, "/") {
			other = max(other, owner)
		}
	}
	if other == "" {
		return nil
	}
	return problem.TwoClusters.With("pattern %q spans the clusters %s and %s; begin it with a prefix that only one "+
		"cluster has", glob, own, other)
}

// clusters returns those that own a prefix, in order.
func (t *Table) clusters() []string { return slices.Compact(slices.Sorted(maps.Values(t.Owners))) }

// borders returns the places in the order of names at which the owner may change.
func (t *Table) borders() (all []string) {
	for prefix := range t.Owners {
		all = append(all, prefix, prefix+"\xff") // no name has that byte
	}
	return all
}

// withoutGains returns t, except that what self would gain stays with its owner in old. That is t itself if self gains
// nothing.
func (t *Table) withoutGains(self string, old *Table) *Table {
	owners, gains := maps.Clone(old.Owners), false
	maps.Copy(owners, t.Owners)
	for prefix := range owners {
		if owners[prefix] = t.Owner([]byte(prefix)); owners[prefix] == self {
			owners[prefix] = old.Owner([]byte(prefix))
			gains = gains || owners[prefix] != self
		}
	}
	if !gains {
		return t
	}
	return newTable(owners)
}
