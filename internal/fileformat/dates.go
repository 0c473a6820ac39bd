package fileformat

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// DateOrder says whether 04/03/2026 is in March or in April.
type DateOrder uint8

// The orders. Without one, dates stay as they are written.
const (
	DayFirst DateOrder = 1 + iota
	MonthFirst
)

// DateOrders lists what ParseDateOrder accepts.
const DateOrders = "dmy or mdy"

var dateOrders = []string{DayFirst: "dmy", MonthFirst: "mdy"}

// ParseDateOrder returns the order of that name.
func ParseDateOrder(name string) (DateOrder, bool) {
	for _, order := range []DateOrder{DayFirst, MonthFirst} {
		if name == dateOrders[order] {
			return order, true
		}
	}
	return 0, false
}

const (
	monthName = `(?:jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|` +
		`sep(?:t|tember)?|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?)`
	fullYear = `(?:1[89]|2\d|99)\d\d`
	anyYear  = `(?:` + fullYear + `|\d\d)`

	dateBytesMin, dateBytesMax = len("1/2/26"), 64
)

// writtenDate matches a date as spreadsheets write it, and captures it, the hour, the minutes and seconds, AM or PM,
// and the zone. With points, a year of two digits needs two for the day and month too, since 1.2.10 is a version.
var writtenDate = regexp.MustCompile(`(?i)^(` +
	`\d\d?/\d\d?/` + anyYear + `|\d\d?-\d\d?-` + anyYear + `|\d\d?\. ?\d\d?\. ?` + fullYear + `|\d\d\.\d\d\.\d\d|` +
	fullYear + `[-/.]\d\d?[-/.]\d\d?|` +
	`\d\d?\.?[- ]` + monthName + `\.?[- ]` + anyYear + `|` + monthName + `\.? \d\d?,? ` + fullYear +
	`)(?:,?[ T](\d\d?)(:[0-5]\d(?::[0-5]\d(?:\.\d+)?)?)(?:\pZ?([ap]m))?` +
	`(Z| UTC| ?[-+][01]\d(?::?[0-5]\d)?)?)?$`)

// otherDate is looser. It also has weekdays, the months of other languages, and whatever may follow a time of day.
var otherDate = regexp.MustCompile(`(?i)^(\pL+\.?, )?(` +
	`\d\d?[-/.]\d\d?[-/.]` + fullYear + `|\d\d?/\d\d?/\d\d |` + fullYear + `[/.]\d\d?[/.]\d\d?|` +
	`\d\d?\.?[-/ ]\pL{3,9}\.?[-/ ]` + fullYear + `|` + monthName + `\.? \d\d?,? ` + fullYear +
	`)([ ,:T]*\d\d?[:.h]\d\d.{0,20})?$`)

var dateParts = regexp.MustCompile(`\d+|\pL+`)

// matchDate returns the captures of writtenDate, or nil for anything else, and for what queries read already.
func matchDate(cell []byte) []string {
	if !mayBeDate(cell) {
		return nil
	}
	return writtenDate.FindStringSubmatch(string(cell))
}

// mayBeDate rules out most text at once, and also the forms that queries read.
func mayBeDate(cell []byte) bool {
	if len(cell) < dateBytesMin || len(cell) > dateBytesMax || !bytes.ContainsAny(cell, "0123456789") {
		return false
	}
	if len(cell) < len(time.DateOnly) || cell[4] != '-' || cell[7] != '-' {
		return true
	}
	clock, _, _ := bytes.Cut(cell[len(time.DateOnly):], []byte("[")) // before the name of a zone
	return bytes.HasPrefix(clock, []byte(",")) || bytes.ContainsAny(clock, "mM")
}

// looksLikeDate reports whether a cell is one in some order, and in a form that queries do not read.
func looksLikeDate(cell []byte) bool {
	m := matchDate(cell)
	if m == nil {
		return false
	}
	_, dayFirst := DayFirst.rewrite(m)
	_, monthFirst := MonthFirst.rewrite(m)
	return dayFirst || monthFirst
}

// convert returns a date as queries read it, or nil if the cell is not one that needs converting.
func (o DateOrder) convert(cell []byte) ([]byte, error) {
	m := matchDate(cell)
	if m == nil {
		return nil, nil
	}
	text, ok := o.rewrite(m)
	if !ok {
		return nil, fmt.Errorf("%q, which is no date in the order %s", cell, dateOrders[o])
	}
	return []byte(text), nil
}

// rewrite turns the captures of writtenDate into ISO 8601. The order only decides what the form leaves open.
func (o DateOrder) rewrite(m []string) (text string, ok bool) {
	parts := dateParts.FindAllString(m[1], 3)
	day := parts[0]
	month := parts[1]
	year := parts[2]
	switch {
	case isName(day) || (o == MonthFirst && len(day) <= 2 && !isName(month)):
		day, month = month, day
	case len(day) == 4:
		day, year = year, day
	}
	monthLayout, yearLayout := "1", "2006"
	if isName(month) {
		month, monthLayout = month[:3], "Jan"
	}
	if len(year) == 2 {
		yearLayout = "06"
	}
	date, err := time.Parse("2 "+monthLayout+" "+yearLayout, day+" "+month+" "+year)
	if err != nil || m[2] == "" {
		return date.Format(time.DateOnly), err == nil
	}
	hour, _ := strconv.Atoi(m[2]) // the pattern has digits there
	ok = hour < 24 && (m[4] == "" || hour <= 12)
	if m[4] != "" {
		hour %= 12
	}
	if strings.EqualFold(m[4], "pm") {
		hour += 12
	}
	return fmt.Sprintf("%sT%02d%s%s", date.Format(time.DateOnly), hour, m[3], strings.ToUpper(m[5])), ok
}

func isName(part string) bool { return part[0] > '9' }
