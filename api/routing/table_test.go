package routing

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
)

func mustParse(t *testing.T, text string) *Table {
	t.Helper()
	table, err := parseTable(text)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func TestTheLongestPrefixWins(t *testing.T) {
	table := mustParse(t, "# prefix cluster\nshop.eu.\tb\n\n shop.  a # all but Europe\nshop.eu.old main")
	for name, want := range map[string]string{
		"shop": Main, "shop.": "a", "shop.eu": "a", "shop.eu.x": "b", "shop.eu.older": Main, "Shop.x": Main,
	} {
		if got := table.Owner([]byte(name)); got != want {
			t.Errorf("%s belongs to %s, want %s", name, got, want)
		}
	}
	long := []byte("shop." + strings.Repeat("x", 200))
	if n := testing.AllocsPerRun(10, func() { table.Owner(long) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
	sum := sha256.Sum256([]byte(" main\nshop. a\nshop.eu. b\nshop.eu.old main\n"))
	if table.Hash != fmt.Sprintf("%x", sum[:8]) {
		t.Errorf("the hash %s is not the one of docs/FORMAT.md", table.Hash)
	}
}

func TestBadRoutesNameTheirLine(t *testing.T) {
	for line, want := range map[string]string{
		"shop.": "want a prefix and", "shop. = a": "want a prefix and", "shop.* a": "no wildcard",
		`"shop." a`: "beginning of a name", "/chat a": "beginning of a name", "x b": "listed twice",
	} {
		_, err := parseTable("x a\n" + line)
		if err == nil || !strings.HasPrefix(err.Error(), "line 2: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", line, err)
		}
	}
	if _, err := parseTable("!lost main"); err == nil {
		t.Error("a cluster with names was given up")
	}
}

// While its gains are pending, a cluster has exactly the names that both the old and the new routes give it.
func FuzzWithoutGains(f *testing.F) {
	f.Add("x a", "x a\nxy b", "xyz")
	f.Add("x a\nxy b", "x a", "xyz")
	f.Add("x a\ny b", "x b\ny a", "y")
	f.Add("xy a", "x a", "xy")
	f.Fuzz(func(t *testing.T, before, after, text string) {
		old, _ := parseTable(before)
		next, _ := parseTable(after)
		if old == nil || next == nil {
			return
		}
		for _, self := range next.clusters() {
			has := func(t *Table) bool { return t.Owner([]byte(text)) == self }
			if got := has(next.withoutGains(self, old)); got != (has(old) && has(next)) {
				t.Errorf("%s has %q: %v", self, text, got)
			}
		}
	})
}
