package objstore

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Version is what a bucket with versioning keeps of an object that was replaced or deleted.
type Version struct {
	Name   string // below the folder, with slashes
	ID     string
	Marker bool // it has no data, and only says that the object is deleted
}

// versionsPage is a part of a listing of versions.
type versionsPage struct {
	XMLName                     xml.Name
	IsTruncated                 bool
	NextKeyMarker, EncodingType string
	NextVersionID               string          `xml:"NextVersionIdMarker"`
	Versions                    []listedVersion `xml:"Version"`
	Markers                     []listedVersion `xml:"DeleteMarker"`
}

type listedVersion struct {
	XMLName  xml.Name
	Key      string
	ID       string `xml:"VersionId"`
	IsLatest bool
}

func (p *versionsPage) decode(a *answer) bool {
	*p = versionsPage{}
	return xml.NewDecoder(bytes.NewReader(a.body)).Decode(p) == nil && !a.isHTML() && a.root() != "error"
}

func (p *versionsPage) plain(key string) string {
	if p.EncodingType == "url" {
		return unescaped(key)
	}
	return key
}

var errNoVersions = errors.New("it answers with another kind of listing")

// hasNoVersions judges the failure of a first request for them. A key for a bucket without versions need not have the
// right to ask. And some stores that cannot list them name a version in every answer, but keep none.
func (b *bucket) hasNoVersions(err error) bool {
	r := refusalIn(err)
	if err == errNoVersions || r.notImplemented() {
		return !b.sawMarker.Load()
	}
	return r.status != 0 && !errors.Is(err, ErrUnavailable) && !b.sawVersion.Load() && !b.sawMarker.Load()
}

func (b *bucket) WalkOld(ctx context.Context, folder string, visit func(Version) error) error {
	prefix := b.folderKey(folder)
	query := url.Values{"versions": {""}, "encoding-type": {"url"}, "prefix": {prefix}}
	for first := true; ; first = false {
		p, err := b.listVersions(ctx, query)
		if first && b.hasNoVersions(err) {
			return nil
		} else if err != nil {
			return err
		}
		for _, v := range slices.Concat(p.Versions, p.Markers) {
			name, within := strings.CutPrefix(p.plain(v.Key), prefix)
			isMarker := v.XMLName.Local == "DeleteMarker"
			if !within || (v.IsLatest && !isMarker) {
				continue
			}
			if err := visit(Version{name, v.ID, isMarker}); err != nil {
				return err
			}
		}
		key := p.plain(p.NextKeyMarker)
		if !p.IsTruncated {
			return nil
		} else if key == "" || (key == query.Get("key-marker") && p.NextVersionID == query.Get("version-id-marker")) {
			return fmt.Errorf("%s ends a listing early, and does not say how to go on", b.endpoint)
		}
		query.Set("key-marker", key)
		query.Set("version-id-marker", p.NextVersionID)
		if p.NextVersionID == "" {
			query.Del("version-id-marker")
		}
	}
}

func (b *bucket) listVersions(ctx context.Context, query url.Values) (p versionsPage, err error) {
	_, err = b.do(ctx, request{method: http.MethodGet, query: query, accepts: p.decode})
	if err == nil && !strings.Contains(p.XMLName.Local, "Versions") { // some stores have a name of their own
		err = errNoVersions
	}
	return p, err
}

func (b *bucket) DeleteOld(ctx context.Context, name, id string) error {
	if id == "" { // which would delete the present version
		return fmt.Errorf("%s lists a version of %s without an id", b.endpoint, name)
	}
	_, err := b.do(ctx, request{
		method: http.MethodDelete, key: b.key(name), query: url.Values{"versionId": {id}}, accepts: b.acceptsWrite,
	})
	if code := refusalIn(err).Code; code == noSuchKey || code == "NoSuchVersion" {
		return nil
	}
	return err
}

func (b *bucket) acceptsWrite(a *answer) bool {
	b.noteVersion(a)
	return a.isWriteResult()
}

func (b *bucket) noteVersion(a *answer) {
	if a.header.Get("X-Amz-Version-Id") != "" { // it is "null" while versioning is suspended
		b.sawVersion.Store(true)
	}
	if a.header.Get("X-Amz-Delete-Marker") == "true" {
		b.sawMarker.Store(true)
	}
}

func (directory) WalkOld(context.Context, string, func(Version) error) error { return nil }

func (directory) DeleteOld(context.Context, string, string) error { return nil }
