package plain

import (
	"fmt"
	"strings"
	"sync"

	"ayder/api/internal/console"
	"ayder/api/wire"
	"ayder/docs"
)

// pagePolicy lets a page show its own style and nothing else.
var pagePolicy = "Content-Security-Policy: " + docs.Policy + "\r\nX-Content-Type-Options: nosniff\r\n" +
	"Referrer-Policy: no-referrer\r\nVary: Accept-Encoding\r\nCache-Control: no-cache\r\n"

// OpenAPI answers with the OpenAPI document.
func OpenAPI(r *Request) (any, error) { return article(r, docs.OpenAPI()), nil }

// DocsPage answers with a page of the guide.
func DocsPage(r *Request) (any, error) {
	name, named := r.Path["page"]
	if (named && name == "") || !docs.Has(name) {
		return nil, wire.ErrNotFound
	}
	return article(r, docs.Page(name)), nil
}

// DocsErrors explains every error code. The field "docs" of an error points here.
func DocsErrors(r *Request) (any, error) { return article(r, errorArticle()), nil }

var errorArticle = sync.OnceValue(func() *docs.Article {
	var b strings.Builder
	b.WriteString("<h1>Error codes</h1>\n<p>Every error response is JSON: <code>ok</code> is false, " +
		"<code>error</code> is the code, <code>message</code> explains it, and <code>docs</code> links to its entry " +
		"on this page.</p>\n<dl>\n")
	for _, e := range wire.Errors() {
		fmt.Fprintf(&b, "<dt id=%q><code>%d %s</code></dt><dd>%s</dd>\n",
			e.Code, e.Status, e.Code, docs.Escape(e.Message))
	}
	b.WriteString("</dl>\n")
	return docs.Framed("errors", "Error codes", b.String())
})

func article(r *Request, a *docs.Article) Response {
	tag := `"` + a.Tag + `"`
	if wire.AcceptsGzip(r.AcceptEncoding) {
		tag = `"` + a.Tag + `-z"`
	}
	return static(r, tag, Response{ContentType: a.ContentType, Header: pagePolicy, Body: a.Body}, a.Gzip)
}

// Console serves a file of the web console. Browsers must revalidate it every time, so an upgraded server's console
// shows up immediately.
func Console(r *Request) (any, error) {
	name, named := r.Path["file"]
	f := console.Find(name)
	switch {
	case !named && r.TrailingSlash:
		f = console.Find(console.Index)
	case !named:
		f = console.Page()
	case name == console.Settings && r.Server.DevMode:
		f = console.DevSettings()
	}
	if f == nil {
		return nil, wire.ErrNotFound
	}
	header := "Cache-Control: no-cache\r\nVary: Accept-Encoding\r\n" + console.Policy
	return static(r, f.ETag, Response{ContentType: f.ContentType, Header: header, Body: f.Body}, f.Gzip), nil
}

// static serves a file, compressed if the client accepts that, or reports that the client's copy is current.
func static(r *Request, tag string, file Response, gzipped []byte) Response {
	file.Status, file.Header = 200, "ETag: "+tag+"\r\n"+file.Header
	switch {
	case wire.NotModified(r.IfNoneMatch, tag):
		file.Status, file.Body = 304, nil
	case wire.AcceptsGzip(r.AcceptEncoding):
		file.Header, file.Body = file.Header+"Content-Encoding: gzip\r\n", gzipped
	}
	return file
}

// Home redirects to the console, with a relative URL that also works under a proxy's prefix.
func Home(*Request) (any, error) {
	return Response{Status: 307, ContentType: "text/plain", Header: "Location: console\r\n"}, nil
}
