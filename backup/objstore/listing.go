package objstore

import (
	"bytes"
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// page is a part of a listing.
type page struct {
	XMLName               xml.Name
	IsTruncated           *bool
	NextContinuationToken string
	EncodingType          string
	Contents              []listed
}

// listed is an object on a page.
type listed struct {
	Key, StorageClass string
	Size              int64
}

// decode tells whether an answer is a page. Some stores have a name of their own for its root.
func (p *page) decode(a *answer) bool {
	*p = page{}
	return xml.NewDecoder(bytes.NewReader(a.body)).Decode(p) == nil &&
		(p.XMLName.Local == "ListBucketResult" || p.IsTruncated != nil)
}

// WithPagesOfOne returns a store whose listings ask for one name at a time, so that two objects are enough to test
// paging. A store that is no bucket is returned as it is.
func WithPagesOfOne(s Store) Store {
	if b, ok := s.(*bucket); ok {
		return pagesOfOne{b}
	}
	return s
}

type pagesOfOne struct{ *bucket }

func (p pagesOfOne) List(ctx context.Context, folder, after string, visit func(Entry) error) error {
	return p.listFolder(ctx, folder, after, 1, visit)
}

func (b *bucket) List(ctx context.Context, folder, after string, visit func(Entry) error) error {
	return b.listFolder(ctx, folder, after, 0, visit)
}

func (b *bucket) listFolder(ctx context.Context, folder, after string, pageSize int, visit func(Entry) error) error {
	prefix := b.key(folder) + "/"
	if after != "" {
		after = prefix + after
	}
	return b.list(ctx, prefix, after, pageSize, func(o listed) error {
		if o.Key <= max(after, prefix) {
			return nil
		}
		return visit(Entry{Name: o.Key[len(prefix):], Archived: b.endpoint.archives(o.StorageClass)})
	})
}

// cursor is where a listing goes on. The second version of listings has tokens, and the first only the last key.
type cursor struct {
	after, token string
	firstVersion bool
}

func (c cursor) query(prefix string, pageSize int) url.Values {
	query := url.Values{"encoding-type": {"url"}, "prefix": {prefix}}
	start := "marker"
	if !c.firstVersion {
		query.Set("list-type", "2")
		start = "start-after"
	}
	if c.after != "" {
		query.Set(start, c.after)
	}
	if c.token != "" {
		query.Set("continuation-token", c.token)
	}
	if pageSize > 0 {
		query.Set("max-keys", strconv.Itoa(pageSize))
	}
	return query
}

// list visits the objects with a prefix. A store may show those up to after, too. A pageSize of 0 leaves
// the choice to the store.
//
// It falls back to the first version of listings if the store refuses the second, or ignores its parameters.
func (b *bucket) list(ctx context.Context, prefix, after string, pageSize int, visit func(listed) error) error {
	c := cursor{after: after, firstVersion: b.firstVersion.Load()}
	for reached := after; ; {
		var p page
		_, err := b.do(ctx, request{method: http.MethodGet, query: c.query(prefix, pageSize), accepts: p.decode})
		if r := refusalIn(err); !c.firstVersion && (r.notImplemented() || r.Code == "InvalidArgument") {
			c = cursor{after: reached, firstVersion: true}
			continue
		} else if err != nil {
			return err
		}
		for _, object := range p.Contents {
			key := object.Key
			if p.EncodingType == "url" {
				key = unescaped(key)
			}
			if !strings.HasPrefix(key, prefix) {
				return fmt.Errorf("%s lists %.100q under %s: check the endpoint", b.endpoint, key, prefix)
			}
			reached = max(reached, key)
			if err := visit(listed{key, object.StorageClass, object.Size}); err != nil {
				return err
			}
		}
		switch token := p.NextContinuationToken; {
		case p.IsTruncated == nil || !*p.IsTruncated:
			if c.firstVersion {
				b.firstVersion.Store(true)
			}
			return nil
		case !c.firstVersion && token != "" && token != c.token:
			c.token = token
		case (!c.firstVersion && c.token == "") || (c.firstVersion && reached > c.after):
			c = cursor{after: reached, firstVersion: true}
		default:
			return fmt.Errorf("%s ends a listing early, and does not say how to go on", b.endpoint)
		}
	}
}
