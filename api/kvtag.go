package api

import (
	"bytes"
	"strconv"

	"ayder/httpparse"
)

// Entity tags of keys, and writes that depend on them (RFC 9110 section 13). A key's tag is its cas, which never repeats.

func kvTag(cas uint64) string { return `"` + strconv.FormatUint(cas, 10) + `"` }

// etag is the header line that names a value's version.
func etag(cas uint64) string { return "ETag: " + kvTag(cas) + "\r\n" }

func hasPreconditions(req *httpparse.Request) bool {
	return req.IfNoneMatch != nil || req.Lookup("if-match") != nil
}

// checkPreconditions judges If-Match and If-None-Match of a write to a key with this cas; 0: there is no such key.
func checkPreconditions(req *httpparse.Request, cas uint64) error {
	wanted, err := namesVersion(req, "if-match", cas, false)
	if err != nil {
		return err
	}
	unwanted, err := namesVersion(req, "if-none-match", cas, true)
	if err != nil {
		return err
	}
	if unwanted || !wanted && req.Lookup("if-match") != nil {
		return errPrecondition.current(cas)
	}
	return nil
}

// namesVersion tells whether any line of a header names the key's version; weak: W/ tags count, too. A malformed tag is an
// error, because a write would otherwise go through without the protection that it asked for.
func namesVersion(req *httpparse.Request, header string, cas uint64, weak bool) (named bool, err error) {
	for _, f := range req.Fields {
		if !httpparse.EqualFold(f.Name, header) {
			continue
		}
		for one := range bytes.SplitSeq(f.Value, []byte(",")) {
			tag, isWeak := bytes.CutPrefix(bytes.TrimSpace(one), []byte("W/"))
			switch {
			case !isWeak && len(tag) == 0: // lists may have empty elements
			case !isWeak && string(tag) == "*":
				named = true
			case len(tag) < 2 || tag[0] != '"' || bytes.IndexByte(tag[1:], '"') != len(tag)-2:
				return false, errBadParameter.with(`%s takes * or entity tags in double quotes, like "3"`, f.Name)
			case string(tag) == kvTag(cas) && (weak || !isWeak):
				named = true
			}
		}
	}
	return named && cas != 0, nil
}
