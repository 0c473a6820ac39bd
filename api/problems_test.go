package api

import (
	"testing"

	problems "ayder/internal/health"
)

func TestOnlyAnAdminIsToldOfAnExampleToken(t *testing.T) {
	f := newFixture(t, "auto", func(o *settings) {
		o.Problems = func(l *problems.List, _, admin bool) {
			if admin {
				l.Add(problems.Problem{Kind: problems.ExampleToken})
			}
		}
	})
	for token, want := range map[string]bool{"dev": true, "reader": false} {
		answer := f.expect(200, "GET", "/admin/problems", "", "Authorization", "Bearer "+token)
		if _, told := answer["counts"].(map[string]any)["example_token"]; told != want {
			t.Errorf("%s gets %v", token, answer)
		}
	}
}
