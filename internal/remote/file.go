package remote

import (
	"cmp"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"ayder/internal/textfile"
)

// File is the operator's list of remotes. Each line has a name, URLs joined by commas, and options:
//
//	centre   https://a.example.com,https://b.example.com   token-file=/etc/ayder/centre   ca=/etc/ayder/ca.crt
//
// Any goroutine may use it.
type File struct {
	files    textfile.Files
	path     string
	remotes  atomic.Pointer[map[string]*Remote] // replaced as a whole by Reload
	paths    atomic.Pointer[[]string]           // likewise
	warnings atomic.Pointer[[]string]           // likewise
}

// Open reads the file. With an empty path there are no remotes.
func Open(files textfile.Files, path string) (*File, error) {
	f := &File{files: files, path: path}
	f.remotes.Store(new(map[string]*Remote))
	if path == "" {
		return f, nil
	}
	return f, f.Reload()
}

// Find returns a remote as it is listed now. Ask for every request, so that a reload takes effect.
func (f *File) Find(name string) (*Remote, error) {
	r, err := f.FindDocument(name)
	if err == nil && slices.ContainsFunc(r.URLs, func(u *url.URL) bool { return u.RawQuery != "" }) {
		return nil, fmt.Errorf("remote %q has a query in its URL, which only an issuer's key set may have", name)
	}
	return r, err
}

// FindDocument is Find for a caller that adds nothing to the remote's URL, so that this may have a query.
func (f *File) FindDocument(name string) (*Remote, error) {
	if r := (*f.remotes.Load())[name]; r != nil {
		return r, nil
	}
	if f.path == "" {
		return nil, fmt.Errorf("remote %q is unknown, because this node has no --remotes-file", name)
	}
	return nil, fmt.Errorf("remote %q is not in this node's --remotes-file", name)
}

// Paths lists the files that the last Reload has read, or has tried to.
func (f *File) Paths() []string { return *cmp.Or(f.paths.Load(), new([]string)) }

// Warnings lists what is probably a mistake in the version that is in use.
func (f *File) Warnings() []string { return *cmp.Or(f.warnings.Load(), new([]string)) }

// Reload reads the file again, and those that it names. After an error nothing has changed.
func (f *File) Reload() error {
	paths := []string{f.path}
	defer f.paths.Store(&paths)
	text, err := ReadText(f.files, f.path)
	if err != nil {
		return fmt.Errorf("remotes-file: %w", err)
	}
	remotes := map[string]*Remote{}
	var warnings []string
	for number, words := range Lines(text) {
		p, where := &lineParser{files: f.files}, fmt.Sprintf("remotes-file: %s, line %d", f.path, number)
		err := p.parse(words)
		paths = append(paths, p.paths...)
		if err == nil && remotes[p.Name] != nil {
			err = fmt.Errorf("remote %q is listed twice", p.Name)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", where, err)
		}
		for _, warning := range p.warnings {
			warnings = append(warnings, where+": "+warning)
		}
		remotes[p.Name] = &p.Remote
	}
	f.warnings.Store(&warnings)
	for _, old := range *f.remotes.Swap(&remotes) {
		old.Transport.CloseIdleConnections()
	}
	return nil
}

// ReadText reads a text file, however an editor has saved it.
func ReadText(files textfile.Files, path string) (string, error) {
	b, err := files.Read(path)
	if err == nil {
		b, err = textfile.ToUTF8(b)
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(textfile.TrimBOM(b))), err
}

// Lines yields the number and the words of each line that has any before its comment.
func Lines(text string) iter.Seq2[int, []string] {
	return func(yield func(int, []string) bool) {
		for i, line := range strings.Split(text, "\n") {
			words := strings.Fields(line)
			if comment := slices.IndexFunc(words, func(w string) bool { return w[0] == '#' }); comment >= 0 {
				words = words[:comment]
			}
			if len(words) > 0 && !yield(i+1, words) {
				return
			}
		}
	}
}
