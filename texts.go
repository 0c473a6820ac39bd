// Package ayder holds the texts at the top of the repository that the server shows at /docs, because a package can
// embed only files at or below its directory. Package docs renders them.
package ayder

import "embed"

// Texts are Markdown files, and pictures that they show, under the names that they have in the repository.
//
//go:embed ARCHITECTURE.md BENCHMARKS.md CHANGELOG.md CONTRIBUTING.md SECURITY.md deploy/README.md bench/pictures/*.svg
//go:embed bench/features.md
var Texts embed.FS
