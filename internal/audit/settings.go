package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"ayder/internal/textfile"
	"ayder/internal/units"
)

// Hidden stands for a value that may be a secret or a user's data.
const Hidden = "(hidden)"

const depthMax = 3 // of the members that are shown, as in query.source.topic

// shown are the members whose strings and objects are names or settings. The others are hidden, so that a new secret is
// safe without a change here.
var shown = strings.Fields(`
	advertise_addr compaction compatibility content_type cron dead_letter_topic default_retention file from group
	http_addr https_addr into join left link mode name node_id open_windows pattern pull push query queue queue_settings
	remote retain right settings skip_if_busy source start step to topic topic_field type window zone`)

// Settings returns the members of a JSON body, without those that may hold a secret or a message.
func Settings(body []byte) []Field {
	body = textfile.TrimBOM(body)
	if len(bytes.TrimSpace(body)) == 0 {
		return nil
	}
	var members map[string]any
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	if d.Decode(&members) != nil {
		return Unread(body)
	}
	return appendMembers(nil, "", members, 1)
}

// Unread is what Settings says of a body that it cannot read.
func Unread(body []byte) []Field { return []Field{{"body_bytes", strconv.Itoa(len(body))}} }

func appendMembers(fields []Field, prefix string, members map[string]any, depth int) []Field {
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if inner, is := members[name].(map[string]any); is && depth < depthMax && slices.Contains(shown, name) {
			fields = appendMembers(fields, prefix+name+".", inner, depth+1)
		} else {
			fields = append(fields, Field{prefix + name, valueOf(name, members[name])})
		}
	}
	return fields
}

func valueOf(name string, value any) string {
	switch v := value.(type) {
	case nil:
		return "null"
	case bool, json.Number:
		if name != "value" { // That is a message.
			return fmt.Sprint(v)
		}
	case string:
		if name == "url" {
			return originOf(v)
		} else if slices.Contains(shown, name) && !strings.Contains(v, "://") { // A URL may be in the wrong member.
			return v
		} else if isQuantity(name, v) {
			return v
		}
	}
	return Hidden
}

// isQuantity reports whether a member is a time or a size, with its unit.
func isQuantity(name, text string) (is bool) {
	switch {
	case strings.HasSuffix(name, "_ms"):
		_, is = units.ParseDuration(text)
	case strings.HasSuffix(name, "_bytes"):
		_, is = units.ParseSize(text)
	}
	return is
}

// originOf leaves out a URL's password, path and query, each of which is the secret of some webhooks. A password with a
// slash in it would pass for a host.
func originOf(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || (u.User == nil && strings.Contains(text, "@")) {
		return Hidden
	}
	return u.Scheme + "://" + u.Host
}

// joinSettings makes one text of them, so that no client chooses the keys of a line.
func joinSettings(settings []Field) string {
	var b strings.Builder
	for i, f := range settings {
		pair := word(f.Name) + "=" + word(f.Value)
		if b.Len()+len(pair) > settingsBytesMax {
			fmt.Fprintf(&b, "and %d more", len(settings)-i)
			break
		}
		b.WriteString(pair + " ")
	}
	return strings.TrimSuffix(b.String(), " ")
}

// word quotes text that would read as several settings.
func word(text string) string {
	if text = printable(text, valueBytesMax); text == "" || strings.ContainsAny(text, ` ="`) {
		return strconv.Quote(text)
	}
	return text
}
