package api

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/httpparse"
	"ayder/internal/jsonscan"
)

// senderArgs are the parameters for a sender that cannot be changed, such as a webhook or a log shipper. They name
// fields of what it sends (docs/decisions/0047). They own their bytes, and never change once the query is parsed.
type senderArgs struct {
	key, idem    requestField // see produce_fields.go
	echo, echoIf requestField // see handshake.go
	echoIfValue  string
	ignored      []string // see ignored_params.go
	warning      string   // of a mistake that earlier releases have accepted
}

// requestField names a part of a request, as in header:x-event or json:data.id. The zero value names nothing.
type requestField struct{ place, name string }

// The places of a field.
const (
	inHeader = "header"
	inJSON   = "json"
	inForm   = "form"
	inQuery  = "query"
)

const (
	fieldNameBytesMax = 256
	fieldStepsMax     = 16 // of a JSON path, each of which may scan the body again
)

// The descriptions of the parameters' values, for errors.
const (
	wantKeyField = "header:NAME, json:PATH or form:NAME, without Authorization and hop-by-hop headers"
	wantEcho     = "query:NAME, json:PATH or form:NAME"
	wantEchoIf   = "json:PATH=VALUE, form:NAME=VALUE or header:NAME=VALUE"
	wantIgnored  = "a list of parameter names, each of which may end with *"
)

// ensureSender returns a.sender, which the first of its parameters allocates.
func (a *args) ensureSender() *senderArgs {
	if a.sender == nil {
		a.sender = new(senderArgs)
	}
	return a.sender
}

func (a *args) putKeyFrom(v []byte) bool {
	return a.ensureSender().key.parse(string(v), inHeader, inJSON, inForm)
}

func (a *args) putIdemFrom(v []byte) bool {
	return a.ensureSender().idem.parse(string(v), inHeader, inJSON, inForm)
}

// putEcho takes no header, because a page could then read the cookies that its browser hides from it.
func (a *args) putEcho(v []byte) bool {
	return a.ensureSender().echo.parse(string(v), inQuery, inJSON, inForm)
}

func (a *args) putEchoIf(v []byte) bool {
	s := a.ensureSender()
	name, value, _ := strings.Cut(string(v), "=")
	s.echoIfValue = value
	return s.echoIf.parse(name, inHeader, inJSON, inForm) && value != "" && len(value) <= fieldNameBytesMax
}

func (a *args) putIgnored(v []byte) bool {
	s := a.ensureSender()
	s.ignored = strings.Split(string(v), ",")
	return len(v) <= headerListMax && !slices.ContainsFunc(s.ignored, func(name string) bool {
		return name == "" || name != strings.TrimSpace(name) || strings.Contains(name[:len(name)-1], "*")
	})
}

// checkSender refuses parameters that contradict each other. It runs when a ticket is issued too, because the sender
// will not show the error to anybody. own are the parameters of the call.
func (a *args) checkSender(own paramSet) error {
	s := a.sender
	if s == nil {
		return nil
	}
	isBatch := own.has(pEnvelope)
	switch {
	case a.has(pIdemFrom) && a.hasAny(pIdem, pWriter):
		return wire.ErrBadParameter.With("idempotency_key_from cannot go with idempotency_key or writer")
	case isBatch && (s.key.place == inForm || s.idem.place == inForm):
		return wire.ErrBadParameter.With("a form is one message, so post it to produce, not to produce-ndjson")
	case isBatch && s.readsBody() && a.hasAny(pExpected, pWriter):
		return wire.ErrBadParameter.With("with keys from JSON each line is stored by itself, " +
			"so they cannot go with expected_offset or writer")
	case a.has(pEchoIf) && !a.has(pEcho):
		return wire.ErrBadParameter.With("echo_if needs echo, which names the field to return")
	case s.echo.isInBody() && !a.has(pEchoIf):
		return wire.ErrBadParameter.With("echo=%s needs echo_if, such as echo_if=json:type=url_verification, "+
			"or an ordinary event with that field would be taken for a handshake", s.echo)
	}
	for _, name := range ignoredNames(s.ignored, s.echo) {
		if own.has(paramOf([]byte(name))) {
			return wire.ErrBadParameter.With("%s is a parameter of this call, so a sender may not add it", name)
		}
	}
	return nil
}

// readsBody reports whether a key comes from the body. s may be nil.
func (s *senderArgs) readsBody() bool { return s != nil && (s.key.isInBody() || s.idem.isInBody()) }

// parse sets f, and reports whether text names a field in one of these places. It refuses the headers that
// keep_headers does.
func (f *requestField) parse(text string, places ...string) bool {
	f.place, f.name, _ = strings.Cut(text, ":")
	switch {
	case !slices.Contains(places, f.place) || f.name == "" || len(f.name) > fieldNameBytesMax:
		return false
	case f.place == inHeader:
		f.name = strings.ToLower(f.name)
		return f.name != "authorization" && !proxy.IsHopField([]byte(f.name)) && !strings.ContainsAny(f.name, " ,:")
	case f.place == inJSON:
		steps := strings.Split(f.name, ".")
		return len(steps) <= fieldStepsMax && !slices.Contains(steps, "")
	}
	return true
}

func (f requestField) String() string { return f.place + ":" + f.name }

func (f requestField) isInBody() bool { return f.place == inJSON || f.place == inForm }

// find returns the field's text, which may alias the request. It is empty if the request has no such field.
func (f requestField) find(req *httpparse.Request, body []byte) []byte {
	switch f.place {
	case inHeader:
		return req.Lookup(f.name)
	case inQuery:
		return formValue(req.Query, f.name)
	}
	return f.findInBody(body)
}

// findInBody is find for a field of the body. Of JSON it takes a string's text, a number or a boolean.
func (f requestField) findInBody(body []byte) []byte {
	var scanner jsonscan.Scanner
	if f.place == inForm {
		return formValue(body, f.name)
	} else if f.place != inJSON || !scanner.Valid(body) {
		return nil
	}
	switch value := jsonValue(&scanner, body[jsonscan.SkipSpace(body, 0):], f.name); {
	case value == nil || value[0] == '{' || value[0] == '[' || value[0] == 'n':
		return nil
	case value[0] == '"':
		return jsonText(value)
	default:
		return value
	}
}

// jsonValue follows a path of names and indexes into valid JSON. A name may have dots itself, as service.name has.
func jsonValue(scanner *jsonscan.Scanner, value []byte, path string) []byte {
	if value[0] != '{' && value[0] != '[' {
		return nil
	}
	item, next := scanner.Element(value, 0)
	for i := 0; item != nil; i++ {
		var name []byte
		if value[0] == '{' {
			name = jsonText(item)
			item, next = scanner.Element(value, next)
		} else {
			name = strconv.AppendInt(make([]byte, 0, 20), int64(i), 10)
		}
		if path == string(name) {
			return item
		}
		if n := len(name); n < len(path) && path[n] == '.' && path[:n] == string(name) {
			if found := jsonValue(scanner, item, path[n+1:]); found != nil {
				return found
			}
		}
		item, next = scanner.Element(value, next)
	}
	return nil
}

// jsonText is the text of a valid JSON string.
func jsonText(quoted []byte) []byte {
	text := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	return jsonscan.AppendText(nil, text)
}

// formValue returns the first value of that name in a query or a form.
func formValue(form []byte, name string) []byte {
	it := httpparse.Query(form)
	for k, v, ok := it.Next(); ok; k, v, ok = it.Next() {
		if string(formText(k)) == name {
			return formText(v)
		}
	}
	return nil
}

// formText decodes a name or a value. One with an invalid escape stays as it is.
func formText(escaped []byte) []byte {
	if bytes.ContainsAny(escaped, "%+") {
		if text, err := httpparse.UnescapeQuery(nil, escaped); err == nil {
			return text
		}
	}
	return escaped
}
