package fileformat

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"mime"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"ayder/internal/textfile"
)

// Encodings describes what IsEncoding accepts.
const Encodings = "an encoding such as windows-1252, iso-8859-2 or shift_jis"

// ExpansionMax is the most bytes of UTF-8 that one byte of any encoding becomes.
const ExpansionMax = 3

// otherEncodings has what browsers do not know, or read in a way that would be a guess here. nil is no encoding.
var otherEncodings = map[string]encoding.Encoding{
	"ascii": unicode.UTF8, "us-ascii": unicode.UTF8, "ansi_x3.4-1968": unicode.UTF8, "x-user-defined": nil,
	"cp437": charmap.CodePage437, "ibm437": charmap.CodePage437,
	"cp850": charmap.CodePage850, "ibm850": charmap.CodePage850,
	"cp852": charmap.CodePage852, "ibm852": charmap.CodePage852,
}

// otherNames are what Windows and Python call some encodings that browsers know, with hyphens for underscores.
var otherNames = map[string]string{
	"cp874": "windows-874", "cp932": "shift_jis", "cp936": "gbk", "cp949": "euc-kr", "cp950": "big5",
	"cp65001": "utf-8", "utf-8-sig": "utf-8", "utf16": "utf-16", "utf-16-le": "utf-16le", "utf-16-be": "utf-16be",
	"latin-1": "latin1", "mac-roman": "macintosh", "mac-cyrillic": "x-mac-cyrillic", "iso8859-16": "iso-8859-16",
	"big5hkscs": "big5", "iso2022-jp": "iso-2022-jp",
}

// standardName respells a name that browsers do not know.
func standardName(name string) string {
	name = strings.ToLower(strings.TrimSpace(name))
	if _, err := htmlindex.Get(name); err == nil {
		return name
	}
	name = strings.ReplaceAll(name, "_", "-")
	return cmp.Or(otherNames[name], name)
}

// encodingOf returns nil for an unknown name. As in browsers, ISO 8859-1 stands for Windows-1252, which has letters
// where the other has unused control characters.
func encodingOf(name string) encoding.Encoding {
	name = standardName(name)
	if e, ok := otherEncodings[name]; ok {
		return e
	}
	if e, err := htmlindex.Get(name); err == nil && e != encoding.Replacement {
		return e
	}
	return nil
}

// IsEncoding reports whether Options.Encoding may have that name.
func IsEncoding(name string) bool { return encodingOf(name) != nil }

// UseContentType takes the encoding from a request's charset, if the body cannot be read without one. Many HTTP
// libraries name a charset by default, whatever they send. The warning says if that makes a difference.
func (o *Options) UseContentType(contentType string, body []byte) (warning string) {
	_, parameters, _ := mime.ParseMediaType(contentType) // one that is malformed names no charset
	name := parameters["charset"]
	switch e := encodingOf(name); {
	case o.Encoding != "" || e == nil || e == unicode.UTF8 || textfile.IsUTF16(body) || hasMark(body):
	case !utf8.Valid(body):
		if !looksLikeUTF8(body) {
			o.Encoding = name
		}
	case !isASCII(body) || bytes.Contains(body, []byte("\x1b$")): // which begins Japanese in ISO 2022
		return fmt.Sprintf("the body is read as UTF-8, which it is valid in, and not as Content-Type says; "+
			"if that is wrong, use %s", o.setting("charset", name))
	}
	return ""
}

func isASCII(validText []byte) bool { return utf8.RuneCount(validText) == len(validText) }

// looksLikeUTF8 reports whether a text has characters of several bytes, and no more invalid bytes than those.
func looksLikeUTF8(text []byte) bool {
	wide, invalid := 0, 0
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		if n > 1 {
			wide++
		} else if r == utf8.RuneError {
			invalid++
		}
		text = text[n:]
	}
	return wide >= max(invalid, 1)
}

// checkEncoding objects if the input that begins with start does not seem to have the encoding that is named.
func (s *scanner) checkEncoding(start []byte) error {
	if !s.decodes(start) {
		return nil
	}
	named, lines := s.setting("charset", s.Encoding), start[:bytes.LastIndexAny(start, "\r\n")+1]
	name, _ := htmlindex.Name(encodingOf(s.Encoding)) // what browsers do not know is no UTF-16
	switch isUTF16 := strings.HasPrefix(name, "utf-16"); {
	case isUTF16 && len(lines) > 0 && bytes.IndexByte(start, 0) < 0:
		s.warn("the input does not look like UTF-16; check " + named)
	case !isUTF16 && textfile.LooksWide(start):
		return fmt.Errorf("the input looks like UTF-16: leave out %s", named)
	case !isUTF16 && looksLikeUTF8(lines):
		s.warn("the input looks like UTF-8; if it is, leave out " + named)
	}
	return nil
}

func hasMark(start []byte) bool {
	has := func(mark string) bool { return bytes.HasPrefix(start, []byte(mark)) }
	return has(textfile.BOM) || has("\xff\xfe") || has("\xfe\xff")
}

// decodes reports whether the input that begins with start needs o.Encoding. A byte order mark overrules that.
func (o *Options) decodes(start []byte) bool {
	e := encodingOf(o.Encoding)
	showsOrder := standardName(o.Encoding) == "utf-16" && textfile.IsUTF16(start)
	return e != nil && e != unicode.UTF8 && !hasMark(start) && !showsOrder
}

// decode converts r, which begins with start, to UTF-8. What is invalid in the encoding is invalid in the result.
func (o *Options) decode(r io.Reader, start []byte) (_ io.Reader, err error) {
	if o.decodes(start) {
		r = transform.NewReader(r, strictDecoder{encodingOf(o.Encoding).NewDecoder()})
	} else if r, err = textfile.NewReader(r); err != nil {
		return nil, err
	}
	if o.Encoding != "" && o.Wait == 0 {
		r = fullReader{r}
	}
	return r, nil
}

// encodingError continues a sentence about a line that is not valid text.
func (o *Options) encodingError() error {
	switch {
	case o.Encoding != "":
		return fmt.Errorf("is not valid with %s: name the encoding that it has", o.setting("charset", o.Encoding))
	case o.Format == NDJSON:
		return textfile.ErrNotUTF8
	}
	return fmt.Errorf("is not UTF-8: name its encoding, such as %s for Windows in western Europe and the Americas",
		o.setting("charset", "windows-1252"))
}

// strictDecoder overwrites the replacement characters that a decoder puts for invalid input with bytes that are not
// UTF-8, so that the scanner refuses their line.
type strictDecoder struct{ transform.Transformer }

func (d strictDecoder) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	nDst, nSrc, err = d.Transformer.Transform(dst, src, atEOF)
	for rest := dst[:nDst]; ; {
		i := bytes.Index(rest, []byte("\uFFFD"))
		if i < 0 {
			return nDst, nSrc, err
		}
		rest = rest[i:]
		rest[0] = 0xff
	}
}

// fullReader fills each buffer, because a long value that arrives in small parts is scanned again for each.
type fullReader struct{ io.Reader }

func (r fullReader) Read(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var more int
		more, err = r.Reader.Read(p[n:])
		n += more
	}
	return n, err
}
