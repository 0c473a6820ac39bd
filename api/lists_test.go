package api

import (
	"fmt"
	"reflect"
	"testing"
)

func TestPagesAddUpToTheList(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) { o.Tokens.Swap(mustTokens(t, "dev:narrow@read/t1")) })
	const n = 20
	for i := range n {
		topic := fmt.Sprintf("t%02d", i*7%n)
		f.call("POST", "/broker/topics/"+topic+"/produce?partition=0", "x")
		for _, group := range []int{i * 7 % n, (i * 7 % n) ^ 1} {
			const commit = `{"topic":%q,"group":"g%d","partition":0,"offset":0}`
			f.call("POST", "/broker/commit", fmt.Sprintf(commit, topic, group))
		}
	}
	for token, want := range map[string]int{"dev": n, "narrow": n / 2} {
		for _, kind := range []string{"topic", "group"} {
			list := func(query string) (rows []any, truncated bool) {
				status, a := f.call("GET", "/broker/"+kind+"s"+query, "", "Authorization", "Bearer "+token)
				if status != 200 {
					t.Fatal(status, a)
				}
				return a[kind+"s"].([]any), a["truncated"].(bool)
			}
			all, truncated := list("")
			if len(all) != want || truncated {
				t.Fatalf("%s sees %d %ss, truncated: %v", token, len(all), kind, truncated)
			}
			for after := ""; len(all) > 0; all = all[2:] {
				page, truncated := list("?limit=2&after=" + after)
				if !reflect.DeepEqual(page, all[:2]) || truncated != (len(all) > 2) {
					t.Fatalf("after %q: %v, truncated: %v; want %v", after, page, truncated, all[:2])
				}
				after = page[1].(map[string]any)[kind].(string)
			}
		}
	}
	if status, a := f.call("GET", "/broker/topics?limit=0", ""); status != 400 {
		t.Fatal(status, a)
	}
}
