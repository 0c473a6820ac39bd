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
	"ayder/internal/textfile"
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

// lineParser reads one line of the file. Its errors and warnings quote no URL, no option's value and nothing of
// a file, because a secret may have been put there.
type lineParser struct {
	Remote
	files     textfile.Files
	roots     *x509.CertPool
	proxyUser *url.Userinfo
	given     []string // the options so far
	paths     []string // of the files that it has read, or has tried to
	warnings  []string // about what may work, but is probably a mistake
}

func (p *lineParser) warnIf(odd bool, warning string) {
	if odd {
		p.warnings = append(p.warnings, warning)
	}
}

func (p *lineParser) parse(words []string) error {
	if len(words) < 2 || !validName.MatchString(words[0]) {
		return errors.New("want a name of A-Z a-z 0-9 . _ - and then a URL")
	}
	p.Name, p.credentials = words[0], http.Header{}
	for text := range strings.SplitSeq(words[1], ",") {
		u, err := url.Parse(text)
		switch {
		case err == nil && u.User != nil:
			return errors.New("want URLs without a user; put user:password into a file, and name it with basic-file=")
		case err != nil || !isHTTP(u) || u.ForceQuery || strings.Contains(text, "#"):
			return errors.New("want URLs like https://host:port/path/, joined by commas without spaces")
		}
		p.warnIf(oddInURL.MatchString(text), "a URL has a quote, a placeholder, an invisible character or a second "+
			"URL in it, which is sent as it stands; only commas separate URLs")
		p.URLs = append(p.URLs, u)
	}
	for _, option := range words[2:] {
		name, value, _ := strings.Cut(option, "=")
		if err := p.option(name, value); err != nil {
			return err
		}
		p.given = append(p.given, name)
	}
	if p.proxyUser != nil {
		if p.proxy == nil {
			return errors.New("proxy-basic-file needs proxy=URL")
		}
		p.proxy.User = p.proxyUser
	}
	p.checkSchemes()
	p.Transport = newTransport(net.Dialer{}, p.roots, p.proxy)
	return nil
}

func isHTTP(u *url.URL) bool { return (u.Scheme == "http" || u.Scheme == "https") && hasAddress(u) }

func (p *lineParser) option(name, value string) error {
	read := map[string]func(string) error{
		"token-file": p.readToken, "basic-file": p.readBasic, "header-file": p.readHeader, "ca": p.readRoots,
		"proxy": p.readProxy, "proxy-basic-file": p.readProxyBasic,
	}[name]
	switch again := slices.Contains(p.given, name); {
	case read == nil || value == "":
		return errors.New("only token-file=PATH, basic-file=PATH, header-file=NAME:PATH, ca=PATH, proxy=URL and " +
			"proxy-basic-file=PATH may follow the URLs, without spaces or quotes")
	case again && (name == "token-file" || name == "ca"):
		p.warnIf(true, name+" is given twice, and only the last counts")
		if name == "token-file" {
			p.credentials.Del("Authorization")
		}
	case again && name != "header-file":
		return fmt.Errorf("%s is given twice", name)
	}
	if err := read(value); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func (p *lineParser) readFile(path string) (string, error) {
	p.paths = append(p.paths, path)
	text, err := ReadText(p.files, path)
	return strings.TrimSpace(text), withoutPath(err)
}

func withoutPath(err error) error {
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		return fmt.Errorf("%w; want a path, absolute or from the working directory, without spaces, quotes, ~ or $",
			failed.Err)
	}
	return err
}

func (p *lineParser) setHeader(name, value string) error {
	if p.credentials.Get(name) != "" {
		return errors.New("an earlier option has set the same header")
	}
	p.credentials.Set(name, value)
	return nil
}

// warnOfWrapping notices a secret that was copied with what surrounds it in a script or in documentation.
func (p *lineParser) warnOfWrapping(option, secret string) {
	p.warnIf(quoted.MatchString(secret), option+": the secret is in quotes or brackets, which are sent as part of it")
	p.warnIf(assignment.MatchString(secret), option+": the file begins like NAME=, which is sent as part of the secret")
}

func (p *lineParser) readToken(path string) error {
	token, err := p.readFile(path)
	if err != nil {
		return err
	}
	if !validToken.MatchString(token) {
		return errors.New(`the file must hold one token and nothing else, not even "Bearer"`)
	}
	p.warnOfWrapping("token-file", token)
	p.warnIf(strings.Contains(token, ":"), "token-file: the token has a colon; user:password belongs in a basic-file")
	return p.setHeader("Authorization", "Bearer "+token)
}

func (p *lineParser) readHeader(value string) error {
	name, path, _ := strings.Cut(value, ":")
	switch {
	case !validName.MatchString(name) || path == "":
		return errors.New("want the header's name and a path, such as X-Api-Key:/etc/ayder/key")
	case ownHeader.MatchString(name):
		return errors.New("the server sets that header itself")
	}
	text, err := p.readFile(path)
	if err != nil {
		return err
	}
	if !validValue.MatchString(text) || strings.HasPrefix(strings.ToLower(text), strings.ToLower(name)+":") {
		return errors.New("the file must hold the header's value in one line of ASCII, without its name")
	}
	p.warnOfWrapping("header-file", text)
	return p.setHeader(name, text)
}

func (p *lineParser) readLogin(option, path string) (user, password string, _ error) {
	text, err := p.readFile(path)
	if err != nil {
		return "", "", err
	}
	user, password, ok := strings.Cut(text, ":")
	if !ok || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return "", "", errors.New("the file must hold user:password in one line of UTF-8, not in base64")
	}
	p.warnOfWrapping(option, text)
	p.warnIf(!quoted.MatchString(text) && quoted.MatchString(password),
		option+": the password is in quotes or brackets, which are sent as part of it")
	p.warnIf(strings.TrimSpace(user)+strings.TrimSpace(password) != user+password,
		option+": a space beside the colon is sent as part of the user or the password")
	return user, password, nil
}

func (p *lineParser) readBasic(path string) error {
	user, password, err := p.readLogin("basic-file", path)
	if err != nil {
		return err
	}
	return p.setHeader("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

func (p *lineParser) readProxyBasic(path string) error {
	user, password, err := p.readLogin("proxy-basic-file", path)
	p.proxyUser = url.UserPassword(user, password)
	return err
}

// readProxy wants a port, because programs disagree about the default of a proxy.
func (p *lineParser) readProxy(text string) (err error) {
	p.proxy, err = url.Parse(text)
	switch u := p.proxy; {
	case err == nil && u.User != nil:
		return errors.New("want a URL without a user; put user:password into a file named by proxy-basic-file=")
	case err != nil || !isHTTP(u) || u.Port() == "" || strings.TrimSuffix(text, "/") != u.Scheme+"://"+u.Host:
		return errors.New("want a URL like http://proxy.example.com:3128")
	}
	return nil
}

func (p *lineParser) readRoots(path string) error {
	p.paths = append(p.paths, path)
	text, err := pemfile.Read(p.files, path)
	if err != nil {
		return withoutPath(err)
	}
	if p.roots = x509.NewCertPool(); !p.roots.AppendCertsFromPEM(text) {
		return errors.New("the file holds no certificate in PEM")
	}
	p.warnIf(pemfile.Damaged(text) > 0, "ca: a certificate is damaged, and is left out")
	return nil
}

// checkSchemes warns of http where https was probably meant.
func (p *lineParser) checkSchemes() {
	plain := slices.DeleteFunc(slices.Clone(p.URLs), func(u *url.URL) bool { return u.Scheme == "https" })
	if len(plain) == 0 {
		return
	}
	secureProxy := p.proxy != nil && p.proxy.Scheme == "https"
	p.warnIf(len(plain) < len(p.URLs), "only some of the URLs have https, so requests to the others are not encrypted")
	p.warnIf(len(plain) == len(p.URLs) && p.roots != nil && !secureProxy,
		"ca has no effect and nothing is encrypted, because no URL has https")
	for _, u := range plain {
		address, err := netip.ParseAddr(u.Hostname())
		p.warnIf(u.Port() == "443", "a URL has http with port 443, which usually wants https")
		p.warnIf(err == nil && isPublic(address) && len(p.credentials) > 0,
			"a URL has http and a public address, so its credentials cross the internet unencrypted")
	}
}
