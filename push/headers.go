package push

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"ayder/broker"
	"ayder/internal/record"
)

const (
	jsonType      = "application/json"
	fieldBytesMax = 4096 // of a key or a header that is passed on; receivers refuse much longer ones
)

// idOrigin is what a definition adds to the ids of its messages.
type idOrigin struct {
	// Origin is the site id, which tells servers apart. An endpoint of an early release has none at first.
	Origin string `json:"origin,omitempty"`

	// OriginFrom has the ends of the partitions when an older endpoint got its origin. The messages before them keep
	// the ids of version 0.3.0, under which the receiver may have seen them.
	OriginFrom []uint64 `json:"origin_from,omitempty"`
}

// messageID is the same in every attempt, and after a redrive.
func (o *idOrigin) messageID(endpoint string, d *broker.Delivery) string {
	if o.Origin == "" || (int(d.Partition) < len(o.OriginFrom) && d.Offset < o.OriginFrom[d.Partition]) {
		sum := sha256.Sum256(fmt.Appendf(nil, "%s/%d/%d/%d", endpoint, d.Partition, d.Offset, d.Message.TimeMs))
		return "msg_" + hex.EncodeToString(sum[:16])
	}
	at := record.Place{Name: endpoint, Partition: d.Partition, Offset: d.Offset, Site: o.Origin}
	return string(d.Message.AppendID([]byte("msg_"), at))
}

// header describes and signs a job.
func (s *sender) header(d *broker.Delivery, secrets []key) http.Header {
	m, h := d.Message, s.messageHeader(d.Message)
	if h.Get("Content-Type") == "" {
		contentType := s.ContentType
		if contentType == "" && json.Valid(m.Value) {
			contentType = jsonType
		}
		h.Set("Content-Type", cmp.Or(contentType, "application/octet-stream"))
	}
	id, now := s.messageID(s.runner.Definition.Name, d), strconv.FormatInt(s.options.Clock.Now().Unix(), 10)
	h["User-Agent"] = []string{"Ayder"}
	prefix := ""
	if passesSignature(s.UnchangedHeaders) {
		prefix = "ayder-"
	}
	h[prefix+"webhook-id"] = []string{id}
	h[prefix+"webhook-timestamp"] = []string{now}
	h[prefix+"webhook-signature"] = []string{signature(secrets, id, now, m.Value)}
	h["Ayder-Topic"] = []string{s.runner.Definition.Topic}
	h["Ayder-Partition"] = []string{strconv.FormatUint(uint64(d.Partition), 10)}
	h["Ayder-Offset"] = []string{strconv.FormatUint(d.Offset, 10)}
	h["Ayder-Attempt"] = []string{strconv.FormatUint(uint64(d.Attempt), 10)}
	if key := url.PathEscape(string(m.Key)); m.HasKey && len(key) <= fieldBytesMax {
		h.Set("Ayder-Key", key)
	}
	return h
}

// messageHeader has all that a producer can put into a request's head: names behind a prefix, and those of ownName.
// Neither can be credentials, or frame the request.
func (e *Settings) messageHeader(m *record.Record) http.Header {
	h := make(http.Header, 12)
	for name, value, rest, ok := record.NextHeader(m.Headers); ok; name, value, rest, ok = record.NextHeader(rest) {
		if len(name)+len(value) > fieldBytesMax || bytes.ContainsFunc(name, endsToken) {
			continue
		}
		if field, text := e.ownName(name, value); field != "" && h.Values(field) == nil {
			h.Set(field, text)
			continue
		}
		if !bytes.ContainsFunc(value, isControl) {
			h.Add("X-Ayder-H-"+string(name), string(value))
		}
	}
	return h
}

// ownName returns a message's header as the settings let it be sent without the prefix, or else no name.
func (e *Settings) ownName(name, value []byte) (field, text string) {
	switch {
	case e.sendsUnchanged(name, value):
		return string(name), string(value)
	case e.PassHeaders:
		return httpHeaderOf(string(name), string(value))
	}
	return "", ""
}

var (
	eventAttribute = regexp.MustCompile(`^ce_[a-z0-9]+$`)
	traceParent    = regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}(-[!-~]*)?$`)
)

// httpHeaderOf returns a message's header as HTTP has it, or no name if it must stay behind the prefix. A CloudEvent is
// stored as Kafka's binding says, and is sent in the binary mode of HTTP's.
func httpHeaderOf(name, value string) (field, text string) {
	switch name = strings.ToLower(name); {
	case eventAttribute.MatchString(name) && name != "ce_datacontenttype":
		return "ce-" + name[len("ce_"):], escapeAttribute(value)
	case name == "content-type" && isMediaType(value),
		name == "traceparent" && traceParent.MatchString(value),
		name == "tracestate" && !strings.ContainsFunc(value, isControl):
		return name, value
	}
	return "", ""
}

func escapeAttribute(value string) string {
	var b []byte
	for _, c := range []byte(value) {
		if c <= ' ' || c > '~' || c == '"' || c == '%' {
			b = fmt.Appendf(b, "%%%02X", c)
		} else {
			b = append(b, c)
		}
	}
	return string(b)
}

func isMediaType(text string) bool {
	media, _, err := mime.ParseMediaType(text)
	return err == nil && strings.Contains(media, "/") && !strings.ContainsFunc(text, isControl)
}

func isControl(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7f }

func endsToken(r rune) bool {
	return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r)
}
