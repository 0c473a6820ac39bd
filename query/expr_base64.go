package query

import "encoding/base64"

// base64DecimalBytesMax is enough for 150 digits.
const base64DecimalBytesMax = 63

// evalBase64Decimal reads a decimal as Kafka Connect writes it in JSON: its digits as one integer, big endian and in
// two's complement, in base64. The second argument says how many of them follow the point.
func evalBase64Decimal(c *calculator, args []Value) Value {
	var buf [base64DecimalBytesMax]byte
	raw, scale := args[0].text, args[1].Int()
	if args[0].kind != Bytes {
		if len(raw) > base64.StdEncoding.EncodedLen(len(buf)) {
			return unfit
		}
		n, err := base64.StdEncoding.Decode(buf[:], raw)
		if err != nil {
			return unfit
		}
		raw = buf[:n]
	}
	if len(raw) == 0 || len(raw) > len(buf) || scale < -plainDigitsMax || scale > plainDigitsMax {
		return unfit
	}
	n := c.wide[0].SetBytes(raw)
	if raw[0] >= 0x80 {
		n.Sub(n, c.wide[1].Lsh(c.wide[1].SetInt64(1), uint(8*len(raw))))
	}
	var text, significant digitBuffer
	d := readDigits(significant[:0], n.Append(text[:0], 10))
	if d.sign != 0 {
		d.point -= int(scale)
	}
	return c.digitsValue(d)
}
