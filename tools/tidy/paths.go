package tidy

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
)

// allowedFolders are those with which an absolute path may begin. Any other probably exists only on the machine of
// whoever wrote it, as a home directory does.
var allowedFolders = slices.Concat(
	// Every Linux has these.
	strings.Fields("bin dev etc lib mnt opt proc run sbin srv sys tmp usr var"),
	// Our image, our virtual machine and our file systems in memory have these.
	strings.Fields("ayder copies data image log modules"),
	// These begin the names of Go's runtime metrics, and the paths and URLs of other programs.
	strings.Fields("cpu gc memory associations buckets docker draft minio node_modules"),
	// Examples and tests make these up.
	strings.Fields("chat cmd fresh go hooks in internal membership mycontext no none nor"),
	strings.Fields("pages proxy python tools typescript"),
)

var (
	// absolutePath matches a path as far as the slash after its first folder. A folder of one letter, or of one and a
	// digit, is a placeholder.
	absolutePath = regexp.MustCompile("(^|[\\s\"'`=(\\[,<]|file://|\\w:)/([A-Za-z_][A-Za-z_.-][\\w.-]*)/")
	// continuation matches what stands before a string that only continues a path.
	continuation = regexp.MustCompile(`(\+\s*|\$\{?\w+\}?)$`)
	// regexpEnd matches what follows a word between slashes that is a regular expression in JavaScript.
	regexpEnd = regexp.MustCompile(`^(\.test\(|\);)`)
	routeLine = regexp.MustCompile(`(?m)^  (/\S*):$`)
)

// checkPaths finds absolute paths that begin with no allowed folder. A URL's path looks the same, so the parts of our
// own routes are allowed too.
func checkPaths(t *tree) []fault {
	allowed := slices.Concat(allowedFolders, routeParts(t))
	var faults []fault
	for _, s := range t.sources {
		if s.path == ".gitignore" { // where a leading slash means the top of the checkout
			continue
		}
		for i, line := range bytes.Split(s.text, []byte("\n")) {
			for _, folder := range firstFolders(line) {
				if !slices.Contains(allowed, folder) {
					text := "/" + folder + " is no standard folder: use a relative path, or see tools/tidy/paths.go"
					faults = append(faults, fault{s.path, i + 1, text})
				}
			}
		}
	}
	return faults
}

// firstFolders returns the first folder of each absolute path in a line.
func firstFolders(line []byte) (folders []string) {
	if bytes.Count(line, []byte("/"))-2*bytes.Count(line, []byte("// ")) < 2 { // most lines, and many times faster
		return nil
	}
	for _, m := range absolutePath.FindAllSubmatchIndex(line, -1) {
		quoted := bytes.ContainsAny(line[m[2]:m[3]], "\"'`")
		if !(quoted && continuation.Match(line[:m[0]])) && !regexpEnd.Match(line[m[1]:]) {
			folders = append(folders, string(line[m[4]:m[5]]))
		}
	}
	return folders
}

// routeParts returns the words between the slashes of all routes in the OpenAPI document.
func routeParts(t *tree) (parts []string) {
	for _, s := range t.sources {
		if s.path == "docs/openapi.yaml" {
			for _, m := range routeLine.FindAllSubmatch(s.text, -1) {
				parts = append(parts, strings.Split(string(m[1]), "/")...)
			}
		}
	}
	return parts
}
