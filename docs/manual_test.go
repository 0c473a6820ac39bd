package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// markdownFiles lists the manual's files by their paths in the repository, served or not.
func markdownFiles(t *testing.T) (files []string) {
	t.Helper()
	patterns := []string{"*.md", "deploy/*.md", "docs/*.md", "docs/*/*.md", "clients/*/*.md", "examples/*.md"}
	for _, pattern := range patterns {
		found, err := filepath.Glob("../" + pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("%s: %d files, %v", pattern, len(found), err)
		}
		for _, file := range found {
			files = append(files, strings.TrimPrefix(file, "../"))
		}
	}
	return files
}

func textOf(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile("../" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestPagesStayShort(t *testing.T) {
	limits := map[string]int{"README.md": 120, "ARCHITECTURE.md": 120, "CONTRIBUTING.md": 50, "SECURITY.md": 50}
	for _, p := range decisions {
		limits[p.file] = 20
	}
	for file, limit := range limits {
		if lines := strings.Count(textOf(t, file), "\n"); lines > limit {
			t.Errorf("%s has %d lines, the limit is %d", file, lines, limit)
		}
	}
}

var sourcePath = regexp.MustCompile("`((?:aof|api|backup|bench|broker|cmd|deploy|docs|engine|httpparse|internal|" +
	"kafka|netpoll|raftlog|server|test|tools)/[\\w./*-]+)`")

// The maps of the code are useless once a file they name has moved.
func TestNamedFilesExist(t *testing.T) {
	files := []string{"README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "docs/internals.md", "docs/testing.md"}
	for _, p := range decisions {
		files = append(files, p.file)
	}
	for _, file := range files {
		for _, m := range sourcePath.FindAllStringSubmatch(textOf(t, file), -1) {
			if found, err := filepath.Glob("../" + m[1]); err != nil || len(found) == 0 {
				t.Errorf("%s names %s, which does not exist", file, m[1])
			}
		}
	}
}

// Links to these addresses are out there, in bookmarks and in older copies of the manual.
func TestOldAddressesStillWork(t *testing.T) {
	for name, heading := range map[string]string{
		"backup": "back-up", "broken-disk": "the-disk-is-broken", "cluster": "upgrade", "moving": "",
		"api": "query-and-join", "architecture": "", "benchmarks": "", "changelog": "", "client": "", "comparison": "",
		"concepts": "", "decisions": "", "deploy": "", "faq": "", "format": "", "operations": "", "reference": "",
		"console": "", "install": "", "kafka": "", "queues": "", "repair": "", "streams": "",
		"atomic": "", "compaction": "", "compression": "", "conditions": "", "standby": "", "workers": "", "writers": "",
		"results": "", "0001-own-loop-evio-fallback": "", "0019-many-loops": "",
	} {
		if !Has(name) || !strings.Contains(string(Page(name).Body), ` id="`+heading) {
			t.Errorf("/docs/%s is gone, or has no heading %q", name, heading)
		}
	}
}
