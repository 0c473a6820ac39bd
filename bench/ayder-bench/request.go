package main

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
)

// newRequest formats a request. The field names are spelled as the floor
// program wants them; it reads "Content-Length: " and nothing else.
func newRequest(c *config, method, target string, body []byte) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s %s HTTP/1.1\r\nHost: %s\r\n", method, target, c.addr)
	if c.token != "" {
		fmt.Fprintf(&b, "Authorization: Bearer %s\r\n", c.token)
	}
	if len(c.nodes) > 1 { // a write to a deposed leader counts as an error, not as a slow write
		b.WriteString("Ayder-Forward: 0\r\n")
	}
	if method != "GET" {
		fmt.Fprintf(&b, "Content-Length: %s\r\n", strconv.Itoa(len(body)))
	}
	b.WriteString("\r\n")
	b.Write(body)
	return b.Bytes()
}

// payload is size printable bytes which are not all the same, so that a server
// that compressed them would gain little.
func payload(size int) []byte {
	const letters = "abcdefghijklmnopqrstuvwxyz0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ-_"
	p := make([]byte, size)
	x := uint32(2463534242) // Marsaglia's xorshift32 and its published seed
	for i := range p {
		x ^= x << 13
		x ^= x >> 17
		x ^= x << 5
		p[i] = letters[x>>26]
	}
	return p
}

const emptyObject = `{"pad":""}`

// object is a JSON object of size bytes. As in most events, about one byte in six is a quote.
func object(size int) []byte {
	letters, text := payload(size), []byte("{")
	for i := 0; ; i++ {
		word := letters[len(text):min(len(text)+4+i%13, size)]
		member := fmt.Sprintf(`"field%d":"%s",`, i, word)
		if i%3 == 0 {
			member = fmt.Sprintf(`"number%d":%d,`, i, i*7919)
		}
		if left := size - len(text) - len(emptyObject) + 1; len(member) > left {
			return fmt.Appendf(text, `"pad":"%s"}`, letters[:left])
		}
		text = append(text, member...)
	}
}

// message is what a produce sends.
func (c *config) message() []byte {
	if c.objects {
		return object(c.size)
	}
	return payload(c.size)
}

// ndjson is lines of JSON: strings, unless objects are asked for.
func (c *config) ndjson() []byte {
	line := `"` + string(payload(c.size-2)) + `"`
	if c.objects {
		line = string(object(c.size))
	}
	return []byte(strings.Repeat(line+"\n", c.lines))
}
