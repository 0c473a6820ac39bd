package api

import (
	"bytes"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
	"ayder/httpparse"
)

// Every decoder of what clients send, against a slower one made of the standard library.

// FuzzTarget decodes a request target: route, path variables and query.
func FuzzTarget(f *testing.F) {
	f.Add("/kv/n/a%2Fb?cas=7&ttl_ms=7&prefix=a&after=b&wait_ms=7&from_ts_ms=7&member=m&generation=7&dedupe=1")
	var allowed paramSet
	for p := pUnknown + 1; p < paramCount; p++ {
		allowed.add(p)
	}
	allowed.remove(pCursorOf)
	f.Fuzz(func(t *testing.T, target string) {
		var p httpparse.Parser
		n, err := p.Head([]byte("GET "+target+" HTTP/1.1\r\nHost: x\r\n\r\n"), nil)
		if err != nil || n == 0 || len(p.Request.Path) == 0 || p.Request.Path[0] != '/' {
			return
		}
		l := &loop{}
		checkFind(t, l, p.Request.Path)
		a := args{query: map[string]string{}}
		err = l.parseQuery(&a, p.Request.Query, allowed)
		want, code := referenceQuery(string(p.Request.Query))
		if code != codeOf(err) {
			t.Fatalf("%q: %v, want %q", p.Request.Query, err, code)
		}
		if err == nil {
			checkArgs(t, &a, want)
		}
	})
}

// codeOf is the code of the answer that err becomes, "" for none.
func codeOf(err error) string {
	if err == nil {
		return ""
	}
	return wire.From(err).Code
}

// checkFind compares the tree of routes with a walk through the table.
func checkFind(t *testing.T, l *loop, path []byte) {
	t.Helper()
	var vars [pathVarsMax][]byte
	n, count := find(path, &vars)
	segments := strings.Split(string(path[1:]), "/")
	var matching []string
	for i := range routes {
		want := strings.Split(routes[i].path[1:], "/")
		rest := strings.HasSuffix(want[len(want)-1], "...}")
		matches := len(want) == len(segments) || (rest && len(want) < len(segments))
		for j := 0; matches && j < len(want); j++ {
			matches = want[j] == segments[j] || strings.HasPrefix(want[j], "{")
		}
		if matches {
			matching = append(matching, routes[i].path)
		}
	}
	lenient := slices.Contains(segments, "") || bytes.ContainsRune(path, '%')
	if (n == nil && len(matching) > 0) || (n != nil && len(matching) == 0 && !lenient) {
		t.Fatalf("%q: found %v, matching are %q", path, n != nil, matching)
	}
	if n == nil {
		return
	}
	var x exchange
	for _, x.route = range n.byMethod {
		break // all of a path have the same variables
	}
	x.args.path = map[string]string{}
	err := l.decodePath(&x, vars[:count])
	for i, v := range vars[:count] {
		text, bad := url.PathUnescape(string(v))
		a, name := &x.args, x.route.vars[i]
		got, hot := map[string][]byte{"topic": a.topic, "group": a.group, "ns": a.namespace, "key": a.kvKey}[name]
		if !hot {
			got = []byte(a.path[name])
		}
		number := name == "partition"
		if (bad != nil && err == nil) || (err == nil && !number && text != string(got)) {
			t.Fatalf("%q: variable %d is %q, want %q, %v", path, i, got, text, bad)
		}
		n, bad := strconv.ParseUint(text, 10, 32)
		if number && err == nil && (bad != nil || n != uint64(x.args.partition)) {
			t.Fatalf("%q: partition %d", path, x.args.partition)
		}
	}
}

// referenceQuery decodes a query with the standard library; code is that of the error that is due.
func referenceQuery(query string) (values map[string]string, code string) {
	values = map[string]string{}
	for pair := range strings.SplitSeq(query, "&") {
		if pair == "" {
			continue
		}
		k, v, _ := strings.Cut(pair, "=")
		name, err := url.QueryUnescape(k)
		if err != nil {
			return nil, "bad_parameter"
		}
		if name == "pagesizehint" {
			name = "pageSizeHint"
		}
		if _, known := badValues[name]; !known || name == "cursor0" { // which is not one name
			return nil, "unknown_parameter"
		}
		if _, twice := values[name]; twice && name != "any_key" {
			return nil, "repeated_parameter"
		}
		if v, err = url.QueryUnescape(v); err != nil || !referenceValue(name, v) {
			return nil, "bad_parameter"
		}
		values[name] = v
	}
	return values, ""
}

// referenceValue reports whether v is a value that the contract lets that parameter have.
func referenceValue(name, v string) bool {
	number := func(least, most uint64) bool {
		n, err := strconv.ParseUint(v, 10, 64)
		return err == nil && n >= least && n <= most && len(v) <= 19 && v[0] != '+'
	}
	switch name {
	case "partition":
		return number(0, 1<<32-1)
	case "key":
		return len(v) <= 64<<10
	case "any_key":
		return len(v) >= 1 && len(v) <= 64<<10
	case "idempotency_key":
		return len(v) >= 1 && len(v) <= 512
	case "timeout_ms", "linearizable_timeout_ms":
		return number(0, 600_000)
	case "wait_ms":
		return number(0, 30_000)
	case "ttl_ms":
		return number(0, 1<<45)
	case "prefix", "after":
		return len(v) <= 1024
	case "member":
		return engine.ValidName(v)
	case "ts_ms", "expected_offset", "from_ts_ms", "cas", "generation":
		return number(0, 1<<63-1)
	case "offset":
		return v == "earliest" || v == "-1" || v == "latest" || number(0, 1<<63-1)
	case "limit":
		return number(1, 1<<63-1)
	case "max_bytes":
		return number(1, 16<<20)
	case "encoding":
		return v == "b64"
	case "concern":
		return v == "async" || v == "sync-majority" || v == "sync-all"
	case "consistency":
		return v == "leader"
	case "cursor":
		return v != ""
	case "event-types", "skip-event-types":
		return len(v) <= 4096
	case "token":
		return len(v) >= 1 && len(v) <= 128
	case "headers":
		return len(v) >= 1 && len(v) <= 1024
	case "pageSizeHint":
		return number(0, 1<<31)
	case "stream":
		return v == "y" || number(0, 1<<40)
	case "n":
		return number(0, 1<<32-1)
	}
	return v == "0" || v == "1" || v == "true" || v == "false"
}

var concerns = map[string]broker.Concern{
	"async": broker.ConcernAsync, "sync-majority": broker.ConcernMajority, "sync-all": broker.ConcernAll,
}

// checkArgs compares what was decoded with the texts it came from.
func checkArgs(t *testing.T, a *args, want map[string]string) {
	t.Helper()
	number := func(name string) uint64 {
		n, _ := strconv.ParseUint(want[name], 10, 64)
		return n
	}
	flag := func(name string) bool { return want[name] == "1" || want[name] == "true" }
	for name := range badValues {
		if _, has := want[name]; has != a.has(paramOf([]byte(name))) {
			t.Fatalf("%s: %v in %v", name, !has, want)
		}
	}
	switch {
	case uint64(a.partition) != number("partition"), uint64(a.timeoutMs) != number("timeout_ms"),
		a.timeMs != number("ts_ms"),
		a.expected != number("expected_offset"), a.offset != number("offset"), uint64(a.streamLimit) != number("limit"),
		uint64(a.maxBytes) != number("max_bytes"):
		t.Fatalf("numbers of %v: %+v", want, a)
	case string(a.key) != want["key"], string(a.idem) != want["idempotency_key"]:
		t.Fatalf("keys of %q: %q %q", want, a.key, a.idem)
	case want["concern"] != "" && a.concern != concerns[want["concern"]]:
		t.Fatalf("concern of %v: %v", want, a.concern)
	case a.timing != flag("timing"), a.envelope != flag("envelope"), a.query["reset"] != want["reset"],
		a.b64 != (want["encoding"] != ""):
		t.Fatalf("flags of %v: %+v", want, a)
	}
}
