package remote

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"iter"
	"net"
	"net/url"
	"os"
	"regexp"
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
	path    string
	remotes atomic.Pointer[map[string]*Remote] // replaced as a whole by Reload
	paths   atomic.Pointer[[]string]           // likewise
}

// Open reads the file. With an empty path there are no remotes.
func Open(path string) (*File, error) {
	f := &File{path: path}
	f.remotes.Store(new(map[string]*Remote))
	if path == "" {
		return f, nil
	}
	return f, f.Reload()
}

// Find returns a remote as it is listed now. Ask for every request, so that a reload takes effect.
func (f *File) Find(name string) (*Remote, error) {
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

// Reload reads the file again, and those that it names. After an error nothing has changed.
func (f *File) Reload() error {
	paths := []string{f.path}
	defer f.paths.Store(&paths)
	text, err := ReadText(f.path)
	if err != nil {
		return fmt.Errorf("remotes-file: %w", err)
	}
	remotes := map[string]*Remote{}
	for line, words := range Lines(text) {
		for _, option := range words[min(2, len(words)):] {
			_, path, _ := strings.Cut(option, "=")
			paths = append(paths, path)
		}
		r, err := parseLine(words)
		if err == nil && remotes[r.Name] != nil {
			err = fmt.Errorf("remote %q is listed twice", r.Name)
		}
		if err != nil {
			return fmt.Errorf("remotes-file: %s, line %d: %w", f.path, line, err)
		}
		remotes[r.Name] = r
	}
	for _, old := range *f.remotes.Swap(&remotes) {
		old.Transport.CloseIdleConnections()
	}
	return nil
}

// ReadText reads a text file, however an editor has saved it.
func ReadText(path string) (string, error) {
	b, err := os.ReadFile(path)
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

var (
	validName  = regexp.MustCompile(`^[\w.-]+$`)
	validToken = regexp.MustCompile(`^[!-~]+$`)
)

// parseLine quotes no URL or option in its errors, because a secret may have been put there.
func parseLine(words []string) (_ *Remote, err error) {
	if len(words) < 2 || !validName.MatchString(words[0]) {
		return nil, errors.New("want a name of A-Z a-z 0-9 . _ - and then a URL")
	}
	r := &Remote{Name: words[0]}
	for text := range strings.SplitSeq(words[1], ",") {
		u, err := url.Parse(text)
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || !hasAddress(u) || u.User != nil ||
			strings.ContainsAny(text, "?#") {
			return nil, errors.New("want URLs like https://host:port/path/ without a user or a query, joined by commas")
		}
		r.URLs = append(r.URLs, u)
	}
	var roots *x509.CertPool
	for _, option := range words[2:] {
		switch name, path, _ := strings.Cut(option, "="); name {
		case "token-file":
			r.Token, err = readToken(path)
		case "ca":
			roots, err = readRoots(path)
		default:
			err = errors.New("only token-file=PATH and ca=PATH may follow the URLs")
		}
		if err != nil {
			return nil, err
		}
	}
	r.Transport = newTransport(net.Dialer{}, roots)
	return r, nil
}

func readToken(path string) (string, error) {
	token, err := ReadText(path)
	if token = strings.TrimSpace(token); err == nil && !validToken.MatchString(token) {
		err = fmt.Errorf("%s must hold one token and nothing else", path)
	}
	return token, err
}

func readRoots(path string) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	pem, err := ReadText(path)
	if err == nil && !roots.AppendCertsFromPEM([]byte(pem)) {
		err = fmt.Errorf("%s holds no certificate in PEM", path)
	}
	return roots, err
}
