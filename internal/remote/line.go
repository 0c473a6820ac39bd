package remote

import (
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"ayder/internal/pemfile"
)

var (
	validName  = regexp.MustCompile(`^[\w.-]+$`)
	validToken = regexp.MustCompile(`^[!-~]+$`)
	validValue = regexp.MustCompile(`^[ -~]+$`)

	// ownHeader matches the headers that frame a request, or that the server sets itself.
	ownHeader = regexp.MustCompile(`(?i)^(host|connection|keep-alive|upgrade|expect|te|trailer|transfer-encoding|` +
		`(content|proxy|webhook|ayder|x-ayder)-.*)$`)

	quoted     = regexp.MustCompile("^[\"'`<“‘].*[\"'`>”’][,;]?$")
	assignment = regexp.MustCompile(`^([A-Z_]{3,}|(?i:[a-z_-]*(token|key|secret)))=[^=]`)
	oddInURL   = regexp.MustCompile(`://.*://|[{}<>"'\\\p{C}\p{Pi}\p{Pf}]|\$[A-Z_]|;$`)
)

// line is a line of the file while it is read. Its errors and warnings quote no URL, no option's value and nothing of
// a file, because a secret may have been put there.
type line struct {
	Remote
	roots     *x509.CertPool
	proxyUser *url.Userinfo
	given     []string // the options so far
	paths     []string // of the files that it has read, or has tried to
	warnings  []string // about what may work, but is probably a mistake
}

func (l *line) warnIf(odd bool, warning string) {
	if odd {
		l.warnings = append(l.warnings, warning)
	}
}

func (l *line) parse(words []string) error {
	if len(words) < 2 || !validName.MatchString(words[0]) {
		return errors.New("want a name of A-Z a-z 0-9 . _ - and then a URL")
	}
	l.Name, l.credentials = words[0], http.Header{}
	for text := range strings.SplitSeq(words[1], ",") {
		u, err := url.Parse(text)
		switch {
		case err == nil && u.User != nil:
			return errors.New("want URLs without a user; put user:password into a file, and name it with basic-file=")
		case err != nil || !isHTTP(u) || strings.ContainsAny(text, "?#"):
			return errors.New("want URLs like https://host:port/path/ without a query, joined by commas without spaces")
		}
		l.warnIf(oddInURL.MatchString(text), "a URL has a quote, a placeholder, an invisible character or a second "+
			"URL in it, which is sent as it stands; only commas separate URLs")
		l.URLs = append(l.URLs, u)
	}
	for _, option := range words[2:] {
		name, value, _ := strings.Cut(option, "=")
		if err := l.option(name, value); err != nil {
			return err
		}
		l.given = append(l.given, name)
	}
	if l.proxyUser != nil {
		if l.proxy == nil {
			return errors.New("proxy-basic-file needs proxy=URL")
		}
		l.proxy.User = l.proxyUser
	}
	l.checkSchemes()
	l.Transport = newTransport(net.Dialer{}, l.roots, l.proxy)
	return nil
}

func isHTTP(u *url.URL) bool { return (u.Scheme == "http" || u.Scheme == "https") && hasAddress(u) }

func (l *line) option(name, value string) error {
	read := map[string]func(string) error{
		"token-file": l.readToken, "basic-file": l.readBasic, "header-file": l.readHeader, "ca": l.readRoots,
		"proxy": l.readProxy, "proxy-basic-file": l.readProxyBasic,
	}[name]
	switch again := slices.Contains(l.given, name); {
	case read == nil || value == "":
		return errors.New("only token-file=PATH, basic-file=PATH, header-file=NAME:PATH, ca=PATH, proxy=URL and " +
			"proxy-basic-file=PATH may follow the URLs, without spaces or quotes")
	case again && (name == "token-file" || name == "ca"):
		l.warnIf(true, name+" is given twice, and only the last counts")
		if name == "token-file" {
			l.credentials.Del("Authorization")
		}
	case again && name != "header-file":
		return fmt.Errorf("%s is given twice", name)
	}
	if err := read(value); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func (l *line) readFile(path string) (string, error) {
	l.paths = append(l.paths, path)
	text, err := ReadText(path)
	return strings.TrimSpace(text), withoutPath(err)
}

func withoutPath(err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("%w; want a path, absolute or from the working directory, without spaces, quotes, ~ or $",
			failed.Err)
	}
	return err
}

func (l *line) setHeader(name, value string) error {
	if l.credentials.Get(name) != "" {
		return errors.New("an earlier option has set the same header")
	}
	l.credentials.Set(name, value)
	return nil
}

// warnOfWrapping notices a secret that was copied with what surrounds it in a script or in documentation.
func (l *line) warnOfWrapping(option, secret string) {
	l.warnIf(quoted.MatchString(secret), option+": the secret is in quotes or brackets, which are sent as part of it")
	l.warnIf(assignment.MatchString(secret), option+": the file begins like NAME=, which is sent as part of the secret")
}

func (l *line) readToken(path string) error {
	token, err := l.readFile(path)
	if err != nil {
		return err
	}
	if !validToken.MatchString(token) {
		return errors.New(`the file must hold one token and nothing else, not even "Bearer"`)
	}
	l.warnOfWrapping("token-file", token)
	l.warnIf(strings.Contains(token, ":"), "token-file: the token has a colon; user:password belongs in a basic-file")
	return l.setHeader("Authorization", "Bearer "+token)
}

func (l *line) readHeader(value string) error {
	name, path, _ := strings.Cut(value, ":")
	switch {
	case !validName.MatchString(name) || path == "":
		return errors.New("want the header's name and a path, such as X-Api-Key:/etc/ayder/key")
	case ownHeader.MatchString(name):
		return errors.New("the server sets that header itself")
	}
	text, err := l.readFile(path)
	if err != nil {
		return err
	}
	if !validValue.MatchString(text) || strings.HasPrefix(strings.ToLower(text), strings.ToLower(name)+":") {
		return errors.New("the file must hold the header's value in one line of ASCII, without its name")
	}
	l.warnOfWrapping("header-file", text)
	return l.setHeader(name, text)
}

func (l *line) readLogin(option, path string) (user, password string, _ error) {
	text, err := l.readFile(path)
	if err != nil {
		return "", "", err
	}
	user, password, ok := strings.Cut(text, ":")
	if !ok || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return "", "", errors.New("the file must hold user:password in one line of UTF-8, not in base64")
	}
	l.warnOfWrapping(option, text)
	l.warnIf(!quoted.MatchString(text) && quoted.MatchString(password),
		option+": the password is in quotes or brackets, which are sent as part of it")
	l.warnIf(strings.TrimSpace(user)+strings.TrimSpace(password) != user+password,
		option+": a space beside the colon is sent as part of the user or the password")
	return user, password, nil
}

func (l *line) readBasic(path string) error {
	user, password, err := l.readLogin("basic-file", path)
	if err != nil {
		return err
	}
	return l.setHeader("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

func (l *line) readProxyBasic(path string) error {
	user, password, err := l.readLogin("proxy-basic-file", path)
	l.proxyUser = url.UserPassword(user, password)
	return err
}

// readProxy wants a port, because programs disagree about the default of a proxy.
func (l *line) readProxy(text string) (err error) {
	l.proxy, err = url.Parse(text)
	switch u := l.proxy; {
	case err == nil && u.User != nil:
		return errors.New("want a URL without a user; put user:password into a file named by proxy-basic-file=")
	case err != nil || !isHTTP(u) || u.Port() == "" || strings.TrimSuffix(text, "/") != u.Scheme+"://"+u.Host:
		return errors.New("want a URL like http://proxy.example.com:3128")
	}
	return nil
}

func (l *line) readRoots(path string) error {
	l.paths = append(l.paths, path)
	text, err := pemfile.Read(path)
	if err != nil {
		return withoutPath(err)
	}
	if l.roots = x509.NewCertPool(); !l.roots.AppendCertsFromPEM(text) {
		return errors.New("the file holds no certificate in PEM")
	}
	l.warnIf(pemfile.Damaged(text) > 0, "ca: a certificate is damaged, and is left out")
	return nil
}

// checkSchemes warns of http where https was probably meant.
func (l *line) checkSchemes() {
	plain := slices.DeleteFunc(slices.Clone(l.URLs), func(u *url.URL) bool { return u.Scheme == "https" })
	if len(plain) == 0 {
		return
	}
	secureProxy := l.proxy != nil && l.proxy.Scheme == "https"
	l.warnIf(len(plain) < len(l.URLs), "only some of the URLs have https, so requests to the others are not encrypted")
	l.warnIf(len(plain) == len(l.URLs) && l.roots != nil && !secureProxy,
		"ca has no effect and nothing is encrypted, because no URL has https")
	for _, u := range plain {
		address, err := netip.ParseAddr(u.Hostname())
		l.warnIf(u.Port() == "443", "a URL has http with port 443, which usually wants https")
		l.warnIf(err == nil && isPublic(address) && len(l.credentials) > 0,
			"a URL has http and a public address, so its credentials cross the internet unencrypted")
	}
}
