package docs

import (
	"embed"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"

	"ayder"
)

//go:embed *.md guide/*.md reference/*.md decisions/*.md
var texts embed.FS

//go:embed openapi.yaml
var source []byte

// page is one page of the site.
type page struct {
	name    string // behind /docs/; "" is /docs
	label   string // in the list of pages
	file    string // its Markdown, by its path in the repository; "" where body makes it
	body    func() *content
	article func() *Article // the page as it is served, made once
}

// section is a part of the list of pages.
type section struct {
	label string
	pages []*page
}

// inside labels the section about the project itself.
const inside = "Inside"

// isSecondary reports whether the search ranks a page below the others. Most who search are users with a question. The
// list of every call has nearly every word, but answers only those who know a name.
func (s section) isSecondary(p *page) bool { return s.label == inside || p.name == "reference" }

// content is a page without what all pages have.
type content struct {
	title    string
	html     string
	headings []heading // for "on this page"
}

type heading struct{ id, text string }

// The pages, and how they are found.
var (
	sections    = table()
	pagesByName = map[string]*page{}
	pagesByFile = map[string]*page{} // by path in the repository
)

// table lists the site's pages in order. A page of the guide or the reference is a Markdown file and a line in the
// table; decisions are found by themselves. The name is what stands behind /docs/ and never has a slash, so a link
// between pages is the same from everywhere.
func table() []section {
	guide := func(name, label string) *page {
		return &page{name: name, label: label, file: "docs/guide/" + name + ".md"}
	}
	subject := func(name, label string) *page {
		return &page{name: "reference-" + name, label: label, file: "docs/reference/" + name + ".md"}
	}
	return []section{
		{"Start", []*page{
			{name: "", label: "Quick start", file: "docs/guide/quickstart.md"},
			guide("install", "Install"),
			guide("concepts", "Concepts"),
			guide("comparison", "Comparison"),
		}},
		{"Use", []*page{
			guide("api", "Topics and keys over HTTP"),
			guide("clients", "Client libraries"),
			guide("browsers", "Browsers and live pages"),
			guide("command-line", "Command line"),
			guide("patterns", "Wildcard subscriptions"),
			guide("files", "Importing files"),
			guide("exactly-once", "Exactly once"),
			guide("queues", "Work queues"),
			guide("push", "Push"),
			guide("webhooks", "Webhooks and logs"),
			guide("schedules", "Schedules"),
			guide("queries", "SQL queries and joins"),
			guide("pipelines", "Pipelines"),
			guide("postgresql", "PostgreSQL"),
			guide("links", "Links"),
			guide("tiering", "Tiered storage in S3"),
			guide("streams", "Durable Streams"),
			guide("kafka", "Kafka clients"),
			guide("registry", "Schema registry"),
			guide("moving", "Moving from the C program"),
		}},
		{"Run", []*page{
			guide("operations", "Operations"),
			guide("authentication", "Authentication"),
			guide("audit", "Audit log"),
			guide("machines", "Choosing a machine"),
			guide("cluster", "High availability"),
			guide("scale-out", "Several clusters"),
			guide("continuous-backup", "Continuous backup"),
			guide("repair", "Backup and repair"),
			guide("upgrading", "Upgrading"),
			guide("console", "Console"),
			guide("problems", "Troubleshooting"),
			guide("latency", "Slow requests"),
			guide("benchmarks", "Benchmarks"),
			{name: "deploy", label: "Deployment files", file: "deploy/README.md"},
			{name: "security", label: "Security", file: "SECURITY.md"},
		}},
		{"Reference", []*page{
			subject("configuration", "Configuration"),
			subject("producing", "Producing"),
			subject("deduplication", "Deduplication"),
			subject("consuming", "Consuming"),
			subject("restores", "Clients after a restore"),
			subject("libraries", "Libraries"),
			subject("binary", "Binary batches and pages"),
			subject("keys", "Keys and Durable Streams"),
			subject("queues", "Queues, push and schedules"),
			subject("sql", "SQL"),
			subject("queries", "Queries in JSON"),
			subject("pipelines", "Pipelines"),
			subject("imports", "Imports"),
			subject("kafka", "Kafka"),
			subject("schemas", "Schemas"),
			subject("links", "Links"),
			subject("tokens", "Tokens"),
			subject("connections", "Connections"),
			subject("memory", "Memory"),
			subject("storage", "Storage"),
			subject("backups", "Backups"),
			subject("tiering", "Tiering"),
			subject("clusters", "Clusters"),
			subject("monitoring", "Monitoring"),
			{name: "reference", label: "Every call", body: reference},
			{name: "errors", label: "Error codes"}, // served by package api, which has the table
		}},
		{inside, []*page{
			{name: "architecture", label: "Architecture", file: "ARCHITECTURE.md"},
			{name: "internals", label: "Internals", file: "docs/internals.md"},
			{name: "format", label: "On-disk format", file: "docs/FORMAT.md"},
			{name: "glossary", label: "Glossary", file: "docs/glossary.md"},
			{name: "contributing", label: "Contributing", file: "CONTRIBUTING.md"},
			{name: "testing", label: "Testing", file: "docs/testing.md"},
			{name: "results", label: "Every measurement", file: "BENCHMARKS.md"},
			{name: "figures", label: "Figures of features", file: "bench/features.md"},
			{name: "changelog", label: "Changes", file: "CHANGELOG.md"},
			{name: "decisions", label: "Decisions", file: "docs/decisions/README.md"},
		}},
	}
}

// decisions are not in the list of pages. Their index is, and the search follows its links.
var decisions = func() (list []*page) {
	files, err := fs.Glob(texts, "decisions/[0-9]*.md")
	if err != nil {
		panic(fmt.Sprintf("bug: %v", err))
	}
	for _, file := range files {
		name := strings.TrimSuffix(path.Base(file), ".md")
		list = append(list, &page{name: name, file: "docs/" + file})
	}
	return list
}()

// Set by init, because making a page refers to the list of all pages.
func init() {
	for _, s := range sections {
		for _, p := range s.pages {
			p.add()
		}
	}
	for _, p := range decisions {
		p.add()
	}
	pagesByFile["docs/openapi.yaml"] = pagesByName["reference"]
	pagesByFile["docs/decisions"] = pagesByName["decisions"]
}

// add makes a page known.
func (p *page) add() {
	if p.file != "" {
		pagesByFile[p.file] = p
		p.body = func() *content { return markdown(p.file) }
	}
	if p.body == nil {
		return
	}
	p.article = sync.OnceValue(func() *Article { return newArticle("text/html; charset=utf-8", layout(p, p.body())) })
	pagesByName[p.name] = p
}

// listedAs is the page that the list has under a name.
func listedAs(name string) *page {
	for _, s := range sections {
		for _, p := range s.pages {
			if p.name == name {
				return p
			}
		}
	}
	panic("bug: the list of pages has no " + name)
}

// url is where a page is served.
func (p *page) url() string { return strings.TrimSuffix("/docs/"+p.name, "/") }

// Names are all pages, as Page takes them.
func Names() []string {
	var all []string
	for name := range pagesByName {
		all = append(all, name)
	}
	slices.Sort(all)
	return all
}

// read returns a file of the repository that is embedded.
func read(file string) ([]byte, error) {
	if name, ok := strings.CutPrefix(file, "docs/"); ok {
		return texts.ReadFile(name)
	}
	return ayder.Texts.ReadFile(file)
}
