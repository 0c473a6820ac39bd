package main

import (
	"strings"
	"testing"
)

func TestTheOverviewListsEveryCommand(t *testing.T) {
	for _, c := range program().Commands {
		if word, _, _ := strings.Cut(c.Name, " "); !strings.Contains(overview, "\n  "+word+" ") {
			t.Errorf("the overview lacks %s", word)
		}
	}
}
