// Package console holds the web console: the pages, styles and scripts that a browser gets at /console.
//
// The files under assets are served as written: no framework, no build step, no external resources. The page is an
// empty frame that gets its data from the public HTTP API, with a token that the user enters once and that stays in the
// tab's session storage. So the files are public, and reveal nothing about the server.
//
// A content security policy (Policy) enforces that. The page may contact only this server, so the token cannot leak to
// another origin, not even to the cluster's leader: on a follower the console links to the leader's console. Trusted
// types are required and no policy may be created, so assigning a string to innerHTML fails, and all server data enters
// the page as text.
package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"path"
	"strings"
	"sync"
)

// Policy are the header lines that every file is sent with.
const Policy = "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'; trusted-types 'none'\r\n" +
	"X-Content-Type-Options: nosniff\r\n" +
	"Referrer-Policy: no-referrer\r\n" +
	"Cross-Origin-Opener-Policy: same-origin\r\n"

// Names of files that the server has a second form of.
const (
	Index    = "index.html"
	Settings = "settings.js"
)

// Page is Index for the address /console, which lies one level above the files. All addresses in it are relative, so
// that it works under any prefix that a proxy adds.
var Page = sync.OnceValue(func() *File {
	inside := strings.NewReplacer(`="./`, `="console/`, `="../`, `="`)
	return newFile(Index, []byte(inside.Replace(string(Find(Index).Body))))
})

// DevSettings is Settings for a server in dev mode, whose token is no secret.
var DevSettings = sync.OnceValue(func() *File {
	return newFile(Settings, bytes.Replace(Find(Settings).Body, []byte("''"), []byte("'dev'"), 1))
})

//go:embed assets
var assets embed.FS

// types are the kinds of files that there may be, by extension.
var types = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// File is one file, ready to be sent. Nobody may change it.
type File struct {
	ContentType string
	ETag        string // weak: it is the same for both forms (RFC 9110 section 8.8.3)
	Body        []byte
	Gzip        []byte // the same, compressed
}

// Find returns the file of that name, or nil. Any goroutine; the first call compresses all of them, which takes some
// milliseconds.
func Find(name string) *File { return files()[name] }

var files = sync.OnceValue(func() map[string]*File {
	all := map[string]*File{}
	entries, err := assets.ReadDir("assets")
	if err != nil {
		panic(fmt.Sprintf("bug: the console's files: %v", err))
	}
	for _, e := range entries {
		body, err := assets.ReadFile(path.Join("assets", e.Name()))
		if err != nil {
			panic(fmt.Sprintf("bug: the console's files: %v", err))
		}
		all[e.Name()] = newFile(e.Name(), body)
	}
	return all
})

func newFile(name string, body []byte) *File {
	kind, ok := types[path.Ext(name)]
	if !ok {
		panic("bug: the console has a file of an unknown kind: " + name)
	}
	sum := sha256.Sum256(body)
	return &File{ContentType: kind, ETag: `W/"` + hex.EncodeToString(sum[:8]) + `"`, Body: body, Gzip: compress(body)}
}

func compress(body []byte) []byte {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err == nil {
		_, err = w.Write(body)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil { // memory takes everything
		panic(fmt.Sprintf("bug: gzip: %v", err))
	}
	return b.Bytes()
}
