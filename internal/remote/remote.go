// Package remote decides where the server may connect: to the remotes that its operator has listed in a file, and
// with Public to the internet. Its transports follow no redirects, and use no proxy but the one that a remote names.
// Callers bound the time of a request, and the size of what they read.
package remote

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"unicode"
)

// Remote is one line of the file. Any goroutine may use it.
type Remote struct {
	Name      string
	URLs      []*url.URL // that serve the same thing
	Transport *Transport // adds no credentials but the proxy's

	credentials http.Header
	proxy       *url.URL      // nil: none
	current     atomic.Uint32 // index of the URL in use
}

// HasProxy reports whether the remote is reached through a proxy.
func (r *Remote) HasProxy() bool { return r.proxy != nil }

// RoundTrip sends a request whose URL is from ParsePath to the remote. The remote's credentials replace headers of the
// same names, except for an Authorization. If there is no response, later requests go to the remote's next URL.
func (r *Remote) RoundTrip(request *http.Request) (*http.Response, error) {
	n, out := r.current.Load(), *request
	out.URL = joinURL(r.URLs[n], request.URL)
	if len(r.credentials) > 0 {
		out.Header = maps.Clone(request.Header)
		maps.Copy(out.Header, r.credentials)
		if own := request.Header.Get("Authorization"); own != "" {
			out.Header.Set("Authorization", own)
		}
	}
	response, err := r.Transport.RoundTrip(&out)
	if err != nil || r.mayBeProxysFailure(out.URL, response.StatusCode) {
		r.current.CompareAndSwap(n, (n+1)%uint32(len(r.URLs)))
	}
	return response, err
}

// mayBeProxysFailure recognises how a proxy says that it has got no response, when there is no tunnel.
func (r *Remote) mayBeProxysFailure(u *url.URL, status int) bool {
	return r.HasProxy() && u.Scheme == "http" && status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout
}

// Avoid has later requests go to the next URL, if they still go to the host of u.
func (r *Remote) Avoid(u *url.URL) {
	if n := r.current.Load(); r.URLs[n].Host == u.Host {
		r.current.CompareAndSwap(n, (n+1)%uint32(len(r.URLs)))
	}
}

// hasAddress reports whether u has a host, and a port that can exist.
func hasAddress(u *url.URL) bool {
	port, err := strconv.ParseUint(cmp.Or(u.Port(), "443"), 10, 16)
	return u.Hostname() != "" && err == nil && port != 0
}

func joinURL(base, path *url.URL) *url.URL {
	u := *base
	u.RawQuery = cmp.Or(base.RawQuery, path.RawQuery)
	if path.Path != "/" {
		u.Path = strings.TrimSuffix(base.Path, "/") + path.Path
		u.RawPath = strings.TrimSuffix(base.EscapedPath(), "/") + path.EscapedPath()
	}
	return &u
}

// ParsePath reads a path below a remote's URL, which may have a query. It refuses whatever some server would resolve
// to a path outside that URL: servers decode twice, take a backslash for a slash, or drop what follows a semicolon.
func ParsePath(text string) (*url.URL, error) {
	u, err := url.ParseRequestURI("/" + strings.TrimPrefix(text, "/"))
	if err != nil || strings.ContainsAny(text, "# ") || strings.Contains(u.Path, "//") {
		return nil, errors.New("must be a path below the remote's URL, such as orders/paid")
	}
	if strings.ContainsAny(u.Path, `\%`) || strings.ContainsFunc(u.Path, unicode.IsControl) {
		return nil, errors.New("must not have a backslash, a control character or an encoded percent sign")
	}
	for segment := range strings.SplitSeq(u.Path, "/") {
		if strings.HasPrefix(segment, "..") {
			return nil, errors.New(`must stay below the remote's URL, so no part may begin with ".."`)
		}
	}
	return u, nil
}
