package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// markdownFiles lists the manual's files by their paths in the repository, served or not.
func markdownFiles(t *testing.T) []string {
	t.Helper()
	return filesMatching(t, "*.md", "deploy/*.md", "docs/*.md", "docs/*/*.md", "clients/*/*.md", "examples/*.md")
}

// presentPages lists the files that describe today's product. The changelog, Upgrading, the disk format and the
// decisions also speak of older releases.
func presentPages(t *testing.T) []string {
	t.Helper()
	files := filesMatching(t, "*.md", "docs/*.md", "docs/guide/*.md", "docs/reference/*.md",
		"client/README.md", "clients/*/README.md", "deploy/README.md", "deploy/*/README.md", "examples/README.md")
	return slices.DeleteFunc(files, func(file string) bool {
		return file == "CHANGELOG.md" || file == "docs/guide/upgrading.md" || file == "docs/FORMAT.md"
	})
}

func filesMatching(t *testing.T, patterns ...string) (files []string) {
	t.Helper()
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

func TestReadmeStaysShort(t *testing.T) {
	const limit = 120
	if lines := strings.Count(textOf(t, "README.md"), "\n"); lines > limit {
		t.Errorf("README.md has %d lines, the limit is %d", lines, limit)
	}
}

// The index is the only way to a decision, for readers and for the site's search.
func TestIndexListsEveryDecision(t *testing.T) {
	var want strings.Builder
	for _, file := range filesMatching(t, "docs/decisions/*.md") {
		if name := filepath.Base(file); name != "README.md" {
			title, _, _ := strings.Cut(strings.TrimPrefix(textOf(t, file), "# "), "\n")
			fmt.Fprintf(&want, "- [%s](%s)\n", title, name)
		}
	}
	index := textOf(t, "docs/decisions/README.md")
	if _, list, _ := strings.Cut(index, "\n- "); "- "+list != want.String() {
		t.Errorf("docs/decisions/README.md must end with this list:\n%s", want.String())
	}
}

func TestDecisionsOpenWithTheirProblem(t *testing.T) {
	for _, p := range decisions {
		if _, body, _ := strings.Cut(textOf(t, p.file), "\n\n"); !strings.HasPrefix(body, "**Problem.** ") {
			t.Errorf("%s does not begin with **Problem.**", p.file)
		}
	}
}

// Pages describe the present. What differs between releases stands in one place.
func TestVersionsStayInUpgrading(t *testing.T) {
	var releases []string
	for _, m := range releaseHeading.FindAllStringSubmatch(textOf(t, "CHANGELOG.md"), -1) {
		releases = append(releases, m[1])
	}
	if len(releases) == 0 {
		t.Fatal("the changelog names no release")
	}
	for _, file := range presentPages(t) {
		if found := strayVersions(file, textOf(t, file), releases); found != nil {
			t.Errorf("%s names the releases %q; say that in docs/guide/upgrading.md", file, found)
		}
	}
}

var (
	releaseHeading = regexp.MustCompile(`(?m)^## (\d+\.\d+\.\d+) `)
	dottedNumber   = regexp.MustCompile(`\d+(\.\d+)+`) // all of it, so that no address passes for a version
	measuredBuild  = regexp.MustCompile(`Ayder\s\d+\.\d+\.\d+`)
)

// strayVersions finds the releases, given newest first, that a file names and should not.
//
// Code may have the newest, as file names, tags and a command's output do. BENCHMARKS.md may say which Ayder it has
// measured.
func strayVersions(file, text string, releases []string) (found []string) {
	if file == "BENCHMARKS.md" {
		text = measuredBuild.ReplaceAllString(text, "")
	}
	for _, number := range dottedNumber.FindAllString(text, -1) {
		if slices.Contains(releases[1:], number) {
			found = append(found, number)
		}
	}
	if slices.Contains(dottedNumber.FindAllString(withoutCode(text), -1), releases[0]) {
		found = append(found, releases[0])
	}
	return found
}

func TestPlantedVersionsAreFound(t *testing.T) {
	releases := []string{"0.4.0", "0.3.0"}
	for text, stray := range map[string]bool{
		"It needs 0.4.0.": true, "since v0.3.0, nodes": true, "`ayder_0.3.0_amd64.deb`": true, "Ayder 0.4.0": true,
		"`ayder_0.4.0_amd64.deb`": false, "```text\nnode1  0.4.0-dev\n```": false, "Iggy 0.8.0": false,
		"10.0.3.0 and 0.3.0.1": false, "0.3 seconds": false,
	} {
		if found := strayVersions("README.md", text, releases); (found != nil) != stray {
			t.Errorf("%q: found %q", text, found)
		}
	}
	found := strayVersions("BENCHMARKS.md", "Ayder 0.4.0-dev is faster than 0.3.0.", releases)
	if !slices.Equal(found, []string{"0.3.0"}) {
		t.Errorf("in BENCHMARKS.md: found %q", found)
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

func TestEachSubjectHasItsLimits(t *testing.T) {
	for _, file := range filesMatching(t, "docs/reference/*.md") {
		if !hasHeading(t, file, "limits") {
			t.Errorf("%s has no section Limits", file)
		}
	}
}
