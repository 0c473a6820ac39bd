package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"ayder/test/testkit"
)

func TestAFunctionThatOnePlatformLacksIsFound(t *testing.T) {
	t.Chdir(t.TempDir())
	testkit.Must(t, os.CopyFS(".", fstest.MapFS{
		"go.mod":     {Data: []byte("module m\n")},
		"m.go":       {Data: []byte("package m\nfunc f() { ring() }\n")},
		"m_linux.go": {Data: []byte("package m\nfunc ring() {}\n")},
	}))
	testkit.Must(t, check("linux/arm64", []string{"."}))
	if err := check("darwin/arm64", []string{"."}); !strings.Contains(fmt.Sprint(err), "undefined: ring") {
		t.Error(err)
	}
}
