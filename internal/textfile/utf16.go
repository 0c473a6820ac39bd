package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

var errBadUTF16 = errors.New("it starts like UTF-16, but is UTF-32, binary or damaged; save it as UTF-8")

// utf16Order recognises UTF-16 by its byte order mark, or by the zero byte of an ASCII first character. It returns nil
// for anything else.
func utf16Order(start []byte) binary.ByteOrder {
	if len(start) < 2 {
		return nil
	}
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if first := order.Uint16(start); first == '\uFEFF' || first < utf8.RuneSelf {
			return order
		}
	}
	return nil
}

// IsUTF16 reports whether NewReader would convert a text.
func IsUTF16(text []byte) bool { return utf16Order(text) != nil }

// NewReader converts r to UTF-8 if it is UTF-16, which is what Windows PowerShell's > writes. A mark becomes BOM.
func NewReader(r io.Reader) (io.Reader, error) {
	in := bufio.NewReader(r)
	start, err := in.Peek(2)
	if err == io.EOF { // a terminal says so only once
		return bytes.NewReader(start), nil
	}
	if order := utf16Order(start); order != nil {
		return &utf16Reader{in: in, order: order}, nil
	}
	return in, err
}

// ToUTF8 is NewReader for a whole file.
func ToUTF8(file []byte) ([]byte, error) {
	r, err := NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

type utf16Reader struct {
	in    *bufio.Reader
	order binary.ByteOrder
	out   bytes.Buffer
	err   error // returned once out is empty
}

// Read converts what has arrived, and waits only if that is nothing.
func (u *utf16Reader) Read(p []byte) (int, error) {
	for u.err == nil && (u.out.Len() == 0 || (u.out.Len() < len(p) && u.in.Buffered() > 0)) {
		u.err = u.convertRune()
	}
	if u.out.Len() == 0 {
		return 0, u.err
	}
	return u.out.Read(p)
}

func (u *utf16Reader) convertRune() error {
	r, err := u.unit()
	if err != nil {
		return err
	}
	if utf16.IsSurrogate(r) {
		low, err := u.unit()
		if err != nil && err != io.EOF {
			return err
		}
		if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
			return errBadUTF16
		}
	}
	u.out.WriteRune(r)
	return nil
}

func (u *utf16Reader) unit() (rune, error) {
	b, err := u.in.Peek(2)
	if (len(b) == 1 && err == io.EOF) || string(b) == "\x00\x00" {
		err = errBadUTF16
	}
	if err != nil {
		return 0, err
	}
	r := rune(u.order.Uint16(b))
	_, err = u.in.Discard(2)
	return r, err
}
