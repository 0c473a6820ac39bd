package docs

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"encoding/xml"
	"errors"
	"html"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestDocumentIsJSON(t *testing.T) {
	var d struct {
		OpenAPI string                    `json:"openapi"`
		Paths   map[string]map[string]any `json:"paths"`
	}
	err := json.Unmarshal(OpenAPI().Body, &d)
	if err != nil || !strings.HasPrefix(d.OpenAPI, "3.1.") || len(d.Paths) < 10 {
		t.Fatalf("version %q, %d paths: %v", d.OpenAPI, len(d.Paths), err)
	}
	page := string(Page("reference").Body)
	for path, methods := range d.Paths {
		for method := range methods {
			if strings.Count(page, `id="`+anchor(path, method)+`"`) != 1 ||
				!strings.Contains(page, `href="#`+anchor(path, method)+`"`) {
				t.Errorf("%s %s is not once on the page and once in its list", method, path)
			}
		}
	}
}

// Whatever a page's text holds, the page stays well-formed, gets nothing from outside and has only what this package
// writes.
func TestPagesAreWellFormed(t *testing.T) {
	for _, name := range Names() {
		page := bytes.Replace(Page(name).Body, []byte("<script>"+script+"</script>"), nil, 1) // the only one allowed
		d := xml.NewDecoder(bytes.NewReader(page))
		d.Strict = true
		for {
			token, err := d.Token()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatalf("%q: %v", name, err)
			}
			if e, ok := token.(xml.StartElement); ok {
				allowed(t, name, e)
			}
		}
		for _, bad := range []string{"<!-- raw HTML omitted -->", "$ref", "<td></td><td></td><td></td>", "```"} {
			if bytes.Contains(page, []byte(bad)) {
				t.Errorf("%q has %s", name, bad)
			}
		}
		if n := bytes.Count(page, []byte("<h1")); n != 1 {
			t.Errorf("%q has %d titles", name, n)
		}
	}
	if got := code("a `b<c` & d"); got != "a <code>b&lt;c</code> &amp; d" {
		t.Errorf("code in text becomes %q", got)
	}
}

// allowed looks at one element of a page.
func allowed(t *testing.T, page string, e xml.StartElement) {
	t.Helper()
	if slices.Contains([]string{"script", "link", "iframe", "form", "object", "embed", "base"}, e.Name.Local) {
		t.Errorf("%q has <%s>", page, e.Name.Local)
	}
	for _, a := range e.Attr {
		switch {
		case a.Name.Local == "style" || strings.HasPrefix(a.Name.Local, "on"):
			t.Errorf("%q: <%s %s>, which the policy forbids", page, e.Name.Local, a.Name.Local)
		case a.Name.Local == "src" && !strings.HasPrefix(a.Value, "data:image/svg+xml;"):
			t.Errorf("%q shows %s", page, a.Value)
		case a.Name.Local == "href" && !strings.HasPrefix(a.Value, "/") && !strings.HasPrefix(a.Value, "#") &&
			!strings.HasPrefix(a.Value, "https://"):
			t.Errorf("%q links to %s", page, a.Value)
		}
	}
}

var (
	idOf   = regexp.MustCompile(` id="([^"]*)"`)
	hrefOf = regexp.MustCompile(` href="([^"]*)"`)
)

// servedAnchors has the address of every page and of each of its anchors, none of which may be there twice.
// (/docs/errors is the server's own; package api tests it.)
func servedAnchors(t *testing.T) map[string]bool {
	anchors := map[string]bool{"/docs/errors": true, "/openapi.json": true}
	for _, name := range Names() {
		url := pagesByName[name].url()
		anchors[url] = true
		for _, m := range idOf.FindAllSubmatch(Page(name).Body, -1) {
			if at := url + "#" + string(m[1]); anchors[at] || len(m[1]) == 0 {
				t.Errorf("%s is there twice, or is empty", at)
			} else {
				anchors[at] = true
			}
		}
	}
	return anchors
}

// Every link of every page leads to a page that there is, at an anchor that it has.
func TestLinksLeadSomewhere(t *testing.T) {
	anchors := servedAnchors(t)
	for _, name := range Names() {
		for _, m := range hrefOf.FindAllSubmatch(Page(name).Body, -1) {
			target := html.UnescapeString(string(m[1]))
			if strings.HasPrefix(target, "https://") {
				continue
			}
			if strings.HasPrefix(target, "#") {
				target = pagesByName[name].url() + target
			}
			if unescaped, err := url.PathUnescape(target); err != nil || !anchors[unescaped] {
				t.Errorf("%q links to %s, which there is not", name, target)
			}
		}
	}
}

var (
	servedAddress = regexp.MustCompile(`\W(/docs/[\w-]+(?:#[\w-]+)?)(?:[^\w/.-]|\.\W)`)
	markdownFile  = regexp.MustCompile(`\b(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
	linkingFile   = regexp.MustCompile(`\.(go|js|ts|py|sh|html|ya?ml|md|tmpl)$`)
)

// Errors, the console, alert rules, openapi.yaml and comments name pages too. A page that moves keeps no old address.
func TestAddressesInTheTreeLeadSomewhere(t *testing.T) {
	anchors := servedAnchors(t)
	err := fs.WalkDir(os.DirFS(".."), ".", func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "dist", "node_modules", "out", "testdata"}, d.Name()):
			return fs.SkipDir
		case !linkingFile.MatchString(file) || strings.HasSuffix(file, "_test.go") || file == "CHANGELOG.md":
			return nil // tests ask for pages that do not exist, and the changelog names those that are gone
		}
		for line := range strings.Lines(textOf(t, file)) {
			if !strings.Contains(line, "docs/") { // most lines, and many times faster
				continue
			}
			for _, m := range servedAddress.FindAllStringSubmatch(line, -1) {
				if !anchors[m[1]] {
					t.Errorf("%s names %s, which is not served", file, m[1])
				}
			}
			for _, m := range markdownFile.FindAllStringSubmatch(line, -1) {
				if _, err := os.Stat("../" + m[1]); err != nil || (m[2] != "" && !hasHeading(t, m[1], m[2])) {
					t.Errorf("%s names %s, which does not exist", file, m[0])
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

var markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)

// The same links are good where the Markdown is shown as it is: each leads to a file of the repository, and to a
// heading that it has.
func TestMarkdownLinksLeadSomewhere(t *testing.T) {
	for _, file := range markdownFiles(t) {
		for _, m := range markdownLink.FindAllStringSubmatch(withoutCode(textOf(t, file)), -1) {
			target, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			to := file
			if target != "" {
				to = path.Join(path.Dir(file), target)
			}
			if _, err := os.Stat("../" + to); err != nil {
				t.Errorf("%s links to %s: %v", file, m[1], err)
			} else if anchor != "" && !hasHeading(t, to, anchor) {
				t.Errorf("%s links to %s: there is no such heading", file, m[1])
			}
		}
	}
}

// withoutCode takes blocks and code within sentences out of Markdown.
func withoutCode(text string) string {
	text = regexp.MustCompile("(?ms)^```.*?^```").ReplaceAllString(text, "")
	return regexp.MustCompile("`[^`\n]*`").ReplaceAllString(text, "")
}

func hasHeading(t *testing.T, file, anchor string) bool {
	t.Helper()
	ids := slugs{}
	for line := range strings.Lines(regexp.MustCompile("(?ms)^```.*?^```").ReplaceAllString(textOf(t, file), "")) {
		if says := strings.TrimLeft(line, "#"); says != line && strings.HasPrefix(says, " ") {
			if string(ids.Generate([]byte(strings.TrimSpace(says)), 0)) == anchor {
				return true
			}
		}
	}
	return false
}

// A page that is listed twice is also found twice.
func TestPagesAreListedOnce(t *testing.T) {
	_, nav, _ := strings.Cut(string(Page("").Body), "<nav ")
	for _, name := range Names() {
		if n := strings.Count(nav, ` href="`+pagesByName[name].url()+`"`); n > 1 {
			t.Errorf("%q is listed %d times", name, n)
		}
	}
}

// Every page that is listed is there, and every file of the guide and the reference is a page.
func TestGuideIsWhole(t *testing.T) {
	for _, file := range filesMatching(t, "docs/guide/*.md", "docs/reference/*.md") {
		if pagesByFile[file] == nil {
			t.Errorf("%s is not in the list of pages", file)
		}
		link := "(" + strings.TrimPrefix(file, "docs/") + ")"
		if !strings.Contains(textOf(t, "docs/README.md"), link) {
			t.Errorf("%s is not in docs/README.md", file)
		}
	}
	for _, name := range Names() {
		a := Page(name)
		z, err := gzip.NewReader(bytes.NewReader(a.Gzip))
		if err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(z); err != nil || !bytes.Equal(body, a.Body) || a.Tag == "" || len(a.Body) < 500 {
			t.Errorf("%q: %d bytes, tag %q, compressed it is %d: %v", name, len(a.Body), a.Tag, len(body), err)
		}
	}
	first, again := Page("concepts"), Page("concepts")
	if Page("none") != nil || Has("none") || !Has("") || first != again {
		t.Error("pages are not found as they should be")
	}
}

func TestSlugs(t *testing.T) {
	ids := slugs{}
	for _, tt := range [][2]string{
		{"What `durable` means", "what-durable-means"},
		{"Exactly once?", "exactly-once"},
		{"POST /broker/topics", "post-brokertopics"},
		{"A – b", "a--b"},
		{"Same", "same"},
		{"Same", "same-1"},
		{"Größe_1", "größe_1"},
	} {
		if got := string(ids.Generate([]byte(tt[0]), 0)); got != tt[1] {
			t.Errorf("%q: %q", tt[0], got)
		}
	}
}

// Every reference of the document leads somewhere.
func TestReferencesLeadSomewhere(t *testing.T) {
	var d any
	if err := json.Unmarshal(OpenAPI().Body, &d); err != nil {
		t.Fatal(err)
	}
	var walk func(any)
	walk = func(v any) {
		switch v := v.(type) {
		case map[string]any:
			if ref, ok := v["$ref"].(string); ok && !leads(d, ref) {
				t.Errorf("%s leads nowhere", ref)
			}
			for _, w := range v {
				walk(w)
			}
		case []any:
			for _, w := range v {
				walk(w)
			}
		}
	}
	walk(d)
}

func leads(d any, ref string) bool {
	for name := range strings.SplitSeq(strings.TrimPrefix(ref, "#/"), "/") {
		m, ok := d.(map[string]any)
		if !ok {
			return false
		}
		if d, ok = m[name]; !ok {
			return false
		}
	}
	return true
}
