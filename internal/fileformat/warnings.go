package fileformat

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
)

// textsChecked bounds the texts of one column that are matched against patterns, which is slow. A column shows its
// kind in its first rows.
const textsChecked = 100

// farYear is the first that two digits are unlikely to stand for: 15/03/55 is rather a day of birth.
const farYear = "2040"

const writeISO = "write dates like 2026-03-15"

// warningState is what a column remembers for its one warning. Cells are kept with their lines.
type warningState struct {
	warned, hasNumber bool
	texts             int
	firstText         string
	namedDate         bool

	hasDate     bool   // that was converted
	unconverted string // the first text that may be a date in another form

	places     int    // after the point, in the first number that has one
	placesVary bool   // another number has more or fewer
	paddedCell string // the first whose fraction ends with a needless zero
}

var (
	// formattedNumber is one that JSON does not know: with a currency, a percent sign, groups of thousands, a decimal
	// comma, brackets for a loss, another sign, or nothing on one side of its point. +49301234 is more likely a phone.
	formattedNumber = regexp.MustCompile(`^(` +
		`[-+−]?\p{Sc}\pZ?-?\d[\d.,]*|[-+−]?\d[\d.,]*\pZ?[%\p{Sc}]|[-+−]?\d[\d.]*,[\d.,]*\d|` +
		`[-+−]?[1-9]\d{0,2}([\pZ'’]\d{3})+([.,]\d+)?|\(\p{Sc}?\d[\d.,]*\)|` +
		`−\d[\d.]*|\d[\d.,]*-|\+\d{1,4}|\+\d+\.\d+|[-+]?[.,]\d+)$`)

	// roundedCode is how a spreadsheet saves twelve digits or more, such as a bar code.
	roundedCode = regexp.MustCompile(`^\d\.\d{4,5}E\+(1[1-9]|2\d)$`)

	dateColumn = regexp.MustCompile(`(^|[^a-zA-Z])(?i:date|day|datum|fecha)([^a-zA-Z]|$)|[a-z](Date|Day|datum)$`)
)

// checkText notes a cell that is stored as a string.
func (s *scanner) checkText(c *column, cell []byte) {
	if c.warned || c.texts == textsChecked {
		return
	}
	c.texts++
	if c.firstText == "" {
		c.firstText = s.cite(cell)
	}
	switch {
	case looksLikeDate(cell):
		s.warnOf(c, "the date "+s.cite(cell)+", which queries do not read as a time",
			"convert it with "+s.setting("dates", "dmy")+" or mdy")
	case mayBeDate(cell) && matchDate(cell) == nil && otherDate.Match(cell):
		s.warnOf(c, "the date "+s.cite(cell)+", which queries do not read as a time", writeISO)
	case c.hasNumber || formattedNumber.Match(cell) || s.isPaddedNumber(cell):
		s.warnOf(c, "numbers, but "+s.cite(cell)+" is stored as text", "correct the input")
	}
}

// isPaddedNumber reports whether only spaces or tabs inside its quotes keep a cell from being a number.
func (s *scanner) isPaddedNumber(cell []byte) bool {
	bare := bytes.Trim(cell, " \t")
	return len(bare) < len(cell) && !isLongID(bare) && (s.isNumber(bare) || formattedNumber.Match(bare))
}

// checkConversion notes what has become of a text where dates are converted: date is nil if it stays as it is.
func (s *scanner) checkConversion(c *column, cell, date []byte) {
	if c.warned {
		return
	}
	c.hasDate = c.hasDate || date != nil
	if date == nil && c.unconverted == "" && mayBeDate(cell) {
		c.unconverted = s.cite(cell)
	}
	switch {
	case c.hasDate && c.unconverted != "":
		s.warnOf(c, "dates, but "+c.unconverted+" is not converted", writeISO)
	case date != nil && string(date[:4]) >= farYear && !bytes.Contains(cell, date[:4]):
		s.warnOf(c, fmt.Sprintf("%s, which is read as a date in %s", s.cite(cell), date[:4]), "write years in full")
	}
}

// checkNumber notes a cell that is stored as a number, whose decimal separator is a point by now.
func (s *scanner) checkNumber(c *column, cell, number []byte) {
	if c.warned {
		return
	}
	c.hasNumber = true
	mantissa, exponent := cutExponent(number)
	switch {
	case c.firstText != "":
		s.warnOf(c, "numbers, but "+c.firstText+" is stored as text", "correct the input")
	case s.table.hasDecimalCommas() && mayBeThousands(number):
		s.warnOf(c, s.cite(cell)+", which is read as a fraction and not as thousands", "correct the input")
	case exponent != nil && roundedCode.Match(number):
		s.warnOf(c, s.cite(cell)+", which may be a long code that a spreadsheet has rounded", "export it as text")
	case exponent != nil && mayBeCode(number, mantissa, exponent):
		s.warnOf(c, s.cite(cell)+", which is read as a number with an exponent", "sign the exponent if it is one")
	case c.namedDate && (len(number) == 5 || len(number) == 8) && !bytes.ContainsAny(number, "-."):
		s.warnOf(c, s.cite(cell)+", which is read as a number and not as a date", writeISO)
	case exponent == nil && s.mayBeVersions(c, cell, mantissa):
		s.warnOf(c, c.paddedCell+", whose last zero counts for nothing in a number",
			"give all numbers as many places if they are no versions or codes")
	}
}

func (s *scanner) cite(cell []byte) string { return fmt.Sprintf("%.40q in line %d", cell, s.line) }

func (s *scanner) warnOf(c *column, what, remedy string) {
	c.warned = true
	s.warn(fmt.Sprintf("column %.40q has %s; %s, or keep the whole column as text with %.80s",
		c.name, what, remedy, s.setting("text_columns", c.name)))
}

func cutExponent(number []byte) (mantissa, exponent []byte) {
	for i, c := range number {
		if c == 'e' || c == 'E' {
			return number[:i], number[i+1:]
		}
	}
	return number, nil
}

func mayBeThousands(number []byte) bool {
	whole, fraction, _ := bytes.Cut(bytes.TrimPrefix(number, []byte("-")), []byte("."))
	return len(fraction) == 3 && len(whole) <= 3 && whole[0] != '0'
}

// mayBeCode reports whether a number with an exponent looks like an article's code or a hash, such as 47E0210.
// Programs write a point or the exponent's sign, and people something as short as 1e6.
func mayBeCode(number, mantissa, exponent []byte) bool {
	if len(exponent) > len("+99") {
		if _, err := strconv.ParseFloat(string(number), 64); err != nil {
			return true
		}
	}
	if exponent[0] == '+' || exponent[0] == '-' || bytes.ContainsAny(mantissa, "-.") {
		return false
	}
	return len(mantissa) > 1 || number[1] == 'E' || len(exponent) > 2 || exponent[0] == '0'
}

// mayBeVersions reports whether the column has shown both 1.10 and 1.9. Amounts have either all their places, as in
// 1.10 and 1.90, or no needless zero beyond that of 1.0.
func (s *scanner) mayBeVersions(c *column, cell, number []byte) bool {
	_, fraction, _ := bytes.Cut(number, []byte("."))
	if len(fraction) == 0 {
		return false
	}
	if c.places == 0 {
		c.places = len(fraction)
	}
	c.placesVary = c.placesVary || len(fraction) != c.places
	if c.paddedCell == "" && len(fraction) > 1 && fraction[0] != '0' && fraction[len(fraction)-1] == '0' {
		c.paddedCell = s.cite(cell)
	}
	return c.placesVary && c.paddedCell != ""
}
