package jwt

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"ayder/internal/remote"
)

const (
	fetchTimeout     = 10 * time.Second
	documentBytesMax = 1 << 20

	discoveryPath = "/.well-known/openid-configuration"
)

// Fetcher is what fetching keys needs. Like every outgoing request, a fetch goes only to a host that the operator has
// named, and follows no redirect.
type Fetcher struct {
	Remotes   *remote.File
	Direct    http.RoundTripper // for an issuer's own URL
	Logger    *slog.Logger
	Withdrawn func() // is called when an issuer no longer lists a key
	Changed   func() // is called when an issuer's keys have changed; may be nil
	AskPeers  func() // is called after a failed fetch, and may block to have Keys.Adopt called; may be nil
}

// CheckDiscoverable refuses an issuer whose keys cannot safely be fetched from its own URL.
func CheckDiscoverable(issuer string) error {
	u, err := url.Parse(issuer)
	if err == nil && u.Hostname() != "" && u.User == nil && u.RawQuery == "" {
		address, _ := netip.ParseAddr(u.Hostname())
		if u.Scheme == "https" || (u.Scheme == "http" && (address.IsLoopback() || u.Hostname() == "localhost")) {
			return nil
		}
	}
	return errors.New("keys are discovered only at an https:// URL; give the issuer a keys-file= or a remote=")
}

func (f *Fetcher) fetch(source Source) (keySet, error) {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	through, at, err := f.locate(ctx, source)
	if err != nil {
		return nil, err
	}
	text, err := get(ctx, through, at)
	if err != nil {
		return nil, fmt.Errorf("the key set: %w", err)
	}
	set, unusable := parseJSON(text)
	if err := set.check(); err != nil {
		return nil, fmt.Errorf("the key set: %w", cmp.Or(unusable, err))
	}
	return set, nil
}

// locate finds the key set.
func (f *Fetcher) locate(ctx context.Context, source Source) (through http.RoundTripper, at string, err error) {
	if source.Remote != "" {
		through, err = f.Remotes.FindDocument(source.Remote)
		return through, "/", err
	}
	text, err := get(ctx, f.Direct, strings.TrimSuffix(source.Issuer, "/")+discoveryPath)
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", discoveryPath, err)
	}
	var found struct {
		Issuer string `json:"issuer"`
		KeySet string `json:"jwks_uri"`
	}
	switch err := json.Unmarshal(text, &found); {
	case err != nil || found.KeySet == "":
		return nil, "", fmt.Errorf("%s names no key set", discoveryPath)
	case found.Issuer != source.Issuer:
		return nil, "", fmt.Errorf("the issuer calls itself %.200q; write it exactly so", found.Issuer)
	case origin(found.KeySet) != origin(source.Issuer):
		return nil, "", fmt.Errorf("the key set is on another host; list %.200q as a remote, and give the issuer "+
			"remote=NAME", found.KeySet)
	}
	return f.Direct, found.KeySet, nil
}

func origin(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return ""
	}
	return u.Scheme + "://" + u.Host
}

func get(ctx context.Context, through http.RoundTripper, at string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, at, nil)
	if err != nil {
		return nil, err
	}
	request.Close = true // the next fetch is minutes away
	request.Header.Set("Accept", "application/json, application/jwk-set+json")
	response, err := through.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("HTTP %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}
	text, err := io.ReadAll(io.LimitReader(response.Body, documentBytesMax+1))
	if err == nil && len(text) > documentBytesMax {
		err = fmt.Errorf("it is larger than %d bytes", documentBytesMax)
	}
	return text, err
}
