package objstore

import (
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"ayder/aof"
	"ayder/test/testkit"
)

var versionedAt = Location{URL: "s3://logs/a", Endpoint: somewhere, AccessKey: "k", SecretKey: "s"}

func oldVersionsOf(t *testing.T, s Store) (all []Version, _ error) {
	err := s.WalkOld(t.Context(), "", func(v Version) error {
		all = append(all, v)
		return nil
	})
	return all, err
}

func TestWalkOldFollowsPagesAndSkipsPresentVersions(t *testing.T) {
	item := func(kind, key, id, latest string) string {
		return "<" + kind + "><Key>" + key + "</Key><VersionId>" + id + "</VersionId><IsLatest>" + latest +
			"</IsLatest></" + kind + ">"
	}
	b := bucketOn(t, versionedAt, func(r *http.Request) (*http.Response, error) {
		page := "<IsTruncated>true</IsTruncated><NextKeyMarker>a/d%3D1</NextKeyMarker>" +
			"<NextVersionIdMarker>2</NextVersionIdMarker>" + item("Version", "a/d%3D1", "2", "true")
		if q := r.URL.Query(); q.Get("key-marker") == "a/d=1" && q.Get("version-id-marker") == "2" {
			page = item("Version", "a/d%3D1", "null", "false") + item("DeleteMarker", "a/e", "3", "true")
		}
		return reply(200, "<ListVersionsResult><EncodingType>url</EncodingType>"+page+"</ListVersionsResult>")
	})
	all, err := oldVersionsOf(t, b)
	if want := []Version{{"d=1", "null", false}, {"e", "3", true}}; err != nil || !slices.Equal(all, want) {
		t.Error(all, err)
	}
}

func TestWhenARefusalToListVersionsCounts(t *testing.T) {
	denied, unknown := always(403, s3Error("AccessDenied")), always(501, s3Error("NotImplemented"))
	for name, c := range map[string]struct {
		refuse  roundTripFunc
		headers []string // of a deletion
		counts  bool
	}{
		"no versions":     {denied, nil, false},
		"a version":       {denied, []string{"X-Amz-Version-Id", "7"}, true},
		"suspended":       {denied, []string{"X-Amz-Version-Id", "null"}, true},
		"only named":      {unknown, []string{"X-Amz-Version-Id", "7"}, false},
		"a marker":        {unknown, []string{"X-Amz-Delete-Marker", "true"}, true},
		"another listing": {always(200, listing("")), nil, false},
	} {
		b := bucketOn(t, versionedAt, func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodDelete {
				return reply(204, "", c.headers...)
			}
			return c.refuse(r)
		})
		testkit.Must(t, b.Delete(t.Context(), "f"))
		if _, err := oldVersionsOf(t, b); (err != nil) != c.counts {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// private is a file system with a folder that may not be listed.
type private struct{ aof.FS }

func (p private) ListInParts(dir string, n int, visit func([]string) error) error {
	if strings.HasSuffix(dir, ".Trash-0") {
		return fs.ErrPermission
	}
	return p.FS.ListInParts(dir, n, visit)
}

func TestAWalkOfAWholeDirectorySkipsSomebodyElsesFolder(t *testing.T) {
	s, err := Open(private{aof.OS()}, Location{URL: t.TempDir()})
	testkit.Must(t, err)
	for _, name := range []string{".Trash-0/x", "t/x/y"} {
		testkit.Must(t, s.Put(t.Context(), name, nil, false))
	}
	var names []string
	err = s.Walk(t.Context(), "", func(o Object) error {
		names = append(names, o.Name)
		return nil
	})
	if err != nil || !slices.Equal(names, []string{"t/x/y"}) {
		t.Error(names, err)
	}
}

func TestExpiry(t *testing.T) {
	for header, want := range map[string]*Expiry{
		"": nil, "NotImplemented": nil,
		`expiry-date="Fri, 05 Feb 2027 00:00:00 GMT", rule-id="clean%20up"`: {
			time.Date(2027, 2, 5, 0, 0, 0, 0, time.UTC), "clean up",
		},
		`rule-id="x", expiry-date="soon"`: {Rule: "x"},
	} {
		got, err := bucketOn(t, versionedAt, always(206, "P", "X-Amz-Expiration", header)).Expiry(t.Context(), "f")
		if err != nil || (got == nil) != (want == nil) || (got != nil && *got != *want) {
			t.Errorf("%s: %+v, %v", header, got, err)
		}
	}
}

// renames is a file system that notes the names which files have before they are complete.
type renames struct {
	aof.FS
	from []string
}

func (r *renames) Rename(from, to string) error {
	r.from = append(r.from, from)
	return r.FS.Rename(from, to)
}

func TestAnUnfinishedTieredFileIsHidden(t *testing.T) {
	files := &renames{FS: aof.OS()}
	s, err := Open(files, Location{URL: t.TempDir()})
	testkit.Must(t, err)
	testkit.Must(t, s.Put(t.Context(), "t/x/day=1/0.parquet", nil, false))
	if len(files.from) != 1 || !strings.Contains(files.from[0], "/day=1/.0.parquet.") {
		t.Error(files.from)
	}
}
