package main

import (
	"os"
	"strings"
	"testing"

	"ayder/internal/testkit/proc"
)

func TestMain(m *testing.M) { os.Exit(proc.Main(m)) }

func TestEveryRowIsMeasured(t *testing.T) {
	if testing.Short() {
		t.Skip("it fills a segment")
	}
	var out strings.Builder
	if err := compare(&out, []string{proc.Binary(t)}, nil, 100, 1); err != nil {
		t.Fatal(err)
	}
	if text := out.String(); strings.Count(text, "cpu ") != 12 || strings.Count(text, "wait ") != 7 {
		t.Fatal(text)
	}
}
