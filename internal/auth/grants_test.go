package auth

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestSeveralGrants(t *testing.T) {
	const grants = "read=orders,write/invoices.,admin=invoices.eu,read=chat/1"
	scope := mustParse(t, "a:t@"+grants+";rate=5/s;name=billing;expires=2030-01-31").Find([]byte("t"))
	for name, want := range map[string]string{
		"orders": "read", "orders2": "none", "order": "none", "invoices.us": "write", "invoices.eu": "write+admin",
		"chat/1": "read", "chat/1/a": "none", "": "none",
	} {
		if got := scope.grants.RolesFor([]byte(name)).String(); got != want {
			t.Errorf("%q: %s, want %s", name, got, want)
		}
	}
	end := time.Date(2030, 1, 31, 0, 0, 0, 0, time.UTC)
	if scope.Name() != "billing@"+grants || scope.Expired(end.Add(-time.Millisecond)) || !scope.Expired(end) {
		t.Errorf("%s expires at %d", scope.Name(), scope.ExpiresMs())
	}
	if got := fmt.Sprint(scope.set.ExpiringBefore(end)); !strings.HasPrefix(got, "[{2 (billing) ") {
		t.Error(got)
	}
}

// Stored names contain the tenant, so it is the prefix for a single grant, and stays when one is added.
func TestTenants(t *testing.T) {
	for scope, want := range map[string][2]string{
		"read+write": {"", ""}, "admin/shop.": {"shop.", "shop."}, "read+write/shop.": {"shop.", "shop."},
		"read+write/shop.,read/*,write=a": {"shop.", "shop."}, "read=orders,write=invoices": {"orders", "invoices"},
	} {
		gs := mustParse(t, "t@"+scope).Find([]byte("t")).grants
		if got := [2]string{gs.Tenant(Read), gs.Tenant(Write)}; got != want {
			t.Errorf("%s: %q, want %q", scope, got, want)
		}
	}
}

func TestMistakesInGrants(t *testing.T) {
	for scope, want := range map[string]string{
		"read,write/shop.": "has no names", "read=a,": "unknown role", "read=": "is empty", "read=a/": "no name",
		"read/shop.*": "no wildcard", "read=*": "no wildcard", "read/u.{sub}.": "only in a rule",
		"read;name=a b": "a name must", "read;name=a;name=b": "twice", "read;expires=31.1.2030": "must be a date",
		"read;expires=2030-01-31T12:00:00":             "a time like", // its colons would make two more tokens
		strings.Repeat("read=a,", grantsMax) + "admin": "more than",
	} {
		if _, err := Parse("t@" + scope); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %s", scope, err, want)
		}
	}
}

func TestViewAndGroupGrants(t *testing.T) {
	for text, tenant := range map[string]string{
		"view":                            "",
		"view=news,group=mailer":          "mailer",
		"view=news,group/*":               "news",
		"view=news,view+write+group/ann.": "ann.",
		"read=own,view=news,group/g.":     "own",
	} {
		gs, err := parseGrants([]byte(text))
		if err != nil || gs.String() != text || gs.Tenant(Read|Any) != tenant || gs.Tenant(Read|EveryGroup) != tenant {
			t.Errorf("%s: %s of the tenant %q, %v", text, gs, gs.Tenant(Read), err)
		}
	}
	for _, text := range []string{"group=g", "read=news,group=g", "read+view+group/a", "view=news,group"} {
		if _, err := parseGrants([]byte(text)); err == nil {
			t.Errorf("%s is accepted, though it limits nothing", text)
		}
	}
	if gs, _ := parseGrants([]byte("view=news,group=g")); gs.RolesFor([]byte("g")) != 0 {
		t.Error("a group grant reaches the topic of its name")
	}
}
