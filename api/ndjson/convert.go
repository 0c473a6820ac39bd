package ndjson

import (
	"bytes"
	"errors"
	"strings"

	"ayder/api/wire"
	"ayder/broker/problem"
	"ayder/internal/fileformat"
	"ayder/internal/textfile"
)

// warningsMax limits those of one response.
const warningsMax = 3

var errTooLarge = errors.New("the messages exceed a limit")

// Convert is Read for a body in another format. Its messages may take bytesMax together. They can be far larger than
// the body, because each row of a table repeats the names of the columns.
func Convert(body []byte, contentType string, o fileformat.Options, envelope bool, bytesMax int) (Lines, error) {
	var found Lines
	err := refuseContainer(body)
	if err != nil {
		return Lines{}, err
	}
	var warnings []string
	warn := func(w string) { warnings = append(warnings, w) }
	if !envelope {
		if w := o.UseContentType(contentType, body); w != "" {
			warn(w)
		}
	}
	if textfile.IsUTF16(body) && envelope { // they would be larger than the body, by which their memory is reserved
		return Lines{}, wire.ErrBadNDJSON.With("the body %s", textfile.WideAdvice)
	} else if textfile.IsUTF16(body) && o.Encoding == "" {
		// In small parts, a long value would be scanned again and again.
		if body, err = textfile.ToUTF8(body); err != nil {
			return Lines{}, wire.ErrBadNDJSON.With("the body cannot be read: %v", err)
		}
	}
	o.BytesMax = len(body) + 1
	if o.Encoding != "" {
		o.BytesMax *= fileformat.ExpansionMax
	}
	err = fileformat.Scan(bytes.NewReader(body), o, warn, func(_ int, message []byte) error {
		found.Count++
		if found.Count > linesMax || (!envelope && len(found.Converted)+len(message) > bytesMax) {
			return errTooLarge
		}
		if !envelope {
			found.Converted = append(append(found.Converted, message...), '\n')
		}
		return nil
	})
	if err == nil && envelope { // which have only been counted
		if err = found.allocateEnvelopes(body, bytesMax); err != nil {
			return Lines{}, err
		}
		err = fileformat.Scan(bytes.NewReader(body), o, func(string) {}, found.addEnvelope)
	}
	switch {
	case err == errTooLarge:
		return Lines{}, problem.TooLarge.With("the body makes more than %d bytes or %d messages; "+
			"send it in parts, as ayder produce does", bytesMax, linesMax)
	case err != nil:
		return Lines{}, wire.ErrBadNDJSON.With("%v; nothing was appended", err)
	case found.Count == 0:
		return Lines{}, wire.ErrEmptyNDJSON.With("the body has no messages%s", advice(body, o))
	}
	found.Warning = strings.Join(warnings[:min(len(warnings), warningsMax)], ". Also, ")
	return found, nil
}

func refuseContainer(body []byte) error {
	switch name := fileformat.Container(body); name {
	case "":
		return nil
	case fileformat.Gzip, fileformat.Zstd:
		return wire.ErrBadNDJSON.With("the body is compressed: send it with Content-Encoding: %s", name)
	default:
		return wire.ErrBadNDJSON.With("the body holds %s data: unpack it, or export it as CSV or JSON", name)
	}
}

// advice continues a refusal if the body looks like another format.
func advice(body []byte, o fileformat.Options) string {
	if text := o.Advice(body); text != "" {
		return "; " + text
	}
	return ""
}
