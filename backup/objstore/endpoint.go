package objstore

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// endpoint is an S3 server.
type endpoint struct {
	url    url.URL // its path does not end in a slash
	region string
	amazon bool
	names  Names
}

var (
	regionName = regexp.MustCompile(`^[a-z0-9-]+$`)

	// amazonPlain matches the hosts that say no more than "Amazon", and perhaps a region. Private, dual-stack and FIPS
	// hosts are not among them.
	amazonPlain = regexp.MustCompile(`^s3(-external-1|[.-][a-z]{2}(-[a-z]+)+-\d+)?\.amazonaws\.com$`)
)

// amazonHost follows Amazon's rule instead of a list, so that a new region works.
func amazonHost(region string) string {
	domain := "amazonaws.com"
	for prefix, other := range map[string]string{
		"cn-": "amazonaws.com.cn", "eusc-": "amazonaws.eu", "us-iso-": "c2s.ic.gov", "us-isob-": "sc2s.sgov.gov",
	} {
		if strings.HasPrefix(region, prefix) {
			domain = other
		}
	}
	return "s3." + region + "." + domain
}

func endpointOf(l Location) (endpoint, error) {
	names := l.names()
	if l.Endpoint == "" && l.Region != "" {
		l.Endpoint = "https://s3.amazonaws.com"
	}
	u, err := url.Parse(l.Endpoint)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" || u.User != nil ||
		u.RawQuery != "" || u.Fragment != "" {
		return endpoint{}, fmt.Errorf("%s needs %s as http[s]://HOST[:PORT][/PATH], or for Amazon %s",
			l.URL, names.Endpoint, names.Region)
	}
	// Proxies drop a default port from the host, which would spoil the signature.
	host := strings.TrimSuffix(u.Host, map[string]string{"http": ":80", "https": ":443"}[u.Scheme])
	region := cmp.Or(l.Region, s3utils.GetRegionFromURL(*u))
	if region != "" && amazonPlain.MatchString(host) {
		if !regionName.MatchString(region) {
			return endpoint{}, fmt.Errorf("%s %q is not the name of a region, such as eu-west-1",
				names.Region, region)
		}
		host = amazonHost(region)
	}
	return endpoint{
		url:    url.URL{Scheme: u.Scheme, Host: host, Path: strings.TrimRight(u.Path, "/")},
		region: cmp.Or(region, "us-east-1"),
		amazon: s3utils.IsAmazonEndpoint(*u) || s3utils.IsAmazonOutpostsEndpoint(*u) || host == amazonHost(region),
		names:  names,
	}, nil
}

// OtherProviders reports whether a bucket's name means different buckets at two locations. In doubt, it does not. All
// of Amazon's endpoints share their names.
func OtherProviders(a, b Location) bool {
	x, errX := endpointOf(a)
	y, errY := endpointOf(b)
	return errX == nil && errY == nil && (!x.amazon || !y.amazon) &&
		(!strings.EqualFold(x.url.Host, y.url.Host) || x.url.Path != y.url.Path)
}

func (e endpoint) String() string { return e.url.String() }

// bucketURL is what the keys of a bucket are appended to.
func (e endpoint) bucketURL(name string, virtualHost bool) (url.URL, error) {
	u := e.url
	switch {
	case virtualHost && net.ParseIP(u.Hostname()) != nil:
		return u, fmt.Errorf("%s needs an endpoint with a host name, not %s", e.names.VirtualHost, e)
	case virtualHost || s3utils.IsVirtualHostSupported(u, name):
		u.Host = name + "." + u.Host
	default:
		u.Path += "/" + name
	}
	u.Path += "/"
	return u, nil
}

// archives tells whether an object of a storage class must be thawed before it can be read.
func (e endpoint) archives(class string) bool {
	switch strings.ToUpper(class) {
	case "GLACIER", "DEEP_ARCHIVE", "COLDARCHIVE", "DEEPCOLDARCHIVE":
		return true
	case "ARCHIVE":
		return !strings.HasSuffix(e.url.Hostname(), ".googleapis.com") // Google's is read like any other class
	}
	return false
}
