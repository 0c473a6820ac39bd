package plain

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"ayder/api/wire"
	"ayder/broker/eval"
)

// Limits of the warnings in a response's header, which nginx by default refuses above 4 KiB.
const (
	headerWarningsMax     = 8
	headerWarningBytesMax = 240
)

// rowTypes are the content types of the formats besides JSON.
var rowTypes = map[string]string{
	eval.RowsAsNDJSON:      wire.LinesType,
	eval.RowsAsCSV:         wire.CSVType + "; charset=utf-8; header=present",
	eval.RowsAsSpreadsheet: wire.CSVType + "; charset=utf-8; header=present",
}

// IsRowFormat reports whether a SELECT can give its rows in that format.
func IsRowFormat(name string) bool { return name == eval.RowsAsJSON || rowTypes[name] != "" }

// RowsAreBare reports whether a request wants rows without the JSON around them, and so without lines of progress.
func (r *Request) RowsAreBare() bool { return r.rowFormat() != eval.RowsAsJSON }

func (r *Request) rowFormat() string {
	if wire.PrefersCSV(r.Accept) {
		return cmp.Or(r.Query["format"], eval.RowsAsCSV)
	}
	return cmp.Or(r.Query["format"], eval.RowsAsJSON)
}

func (r *Request) selectRows(s *eval.Statement) (any, error) {
	q := &eval.SQLQuery{Statement: s, Format: r.rowFormat(), MaxBytes: r.number("max_bytes", 0)}
	if r.Send != nil {
		q.Send = func(chunk []byte) <-chan struct{} {
			r.ReleaseReserved()
			return r.Send(cmp.Or(rowTypes[q.Format], wire.JSONType), chunk)
		}
	}
	response, err := r.runTask(q)
	switch {
	case err != nil:
		return nil, r.atTable(s, err)
	case q.Format == eval.RowsAsJSON && q.Streamed:
		<-q.Send(response.Body) // A large body could make Serve run the query again.
		return Response{Status: 200}, nil
	case q.Format == eval.RowsAsJSON:
		return response, nil
	}
	var rest besideRows
	if err := json.Unmarshal(response.Body, &rest); err != nil {
		return nil, err
	}
	return Response{Status: 200, ContentType: rowTypes[q.Format], Header: rest.header(), Body: q.Rows}, nil
}

// besideRows is what a response in JSON has besides its rows.
type besideRows struct {
	Truncated   bool
	TruncatedBy string   `json:"truncated_by"`
	Deleted     []string `json:"deleted_topics"`
	Warnings    []string
	Stats       struct {
		Scanned, Matched, Skipped int
		Missing, Unusable         map[string]int
	}
}

func (b *besideRows) header() string {
	var h strings.Builder
	if b.Truncated {
		fmt.Fprintf(&h, "Ayder-Truncated: %s\r\n", b.TruncatedBy)
	}
	fmt.Fprintf(&h, "Ayder-Stats: scanned=%d, matched=%d, skipped=%d, missing=%d, unusable=%d\r\n",
		b.Stats.Scanned, b.Stats.Matched, b.Stats.Skipped, sumOf(b.Stats.Missing), sumOf(b.Stats.Unusable))
	warnings := b.Warnings
	if len(b.Deleted) > 0 {
		warnings = append(warnings, "topics were deleted during the query: "+strings.Join(b.Deleted, ", "))
	}
	if more := len(warnings) - headerWarningsMax; more > 0 {
		warnings = append(warnings[:headerWarningsMax], fmt.Sprintf("and %d more", more))
	}
	for _, w := range warnings {
		fmt.Fprintf(&h, "Ayder-Warning: \"%s\"\r\n", escapedHead(w))
	}
	return h.String()
}

// escapedHead is as much of a warning as fits its limit in ASCII, where one character may take ten bytes.
func escapedHead(warning string) (head string) {
	for _, r := range warning {
		quoted := strconv.QuoteToASCII(string(r))
		if len(head)+len(quoted) > headerWarningBytesMax {
			return head + "..."
		}
		head += quoted[1 : len(quoted)-1]
	}
	return head
}

func sumOf(counts map[string]int) (sum int) {
	for _, n := range counts {
		sum += n
	}
	return sum
}
