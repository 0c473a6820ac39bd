package main

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strconv"

	"ayder/bench/raw"
	"ayder/test/testkit"
)

// protocol adds requests to a connection's output, and reads their responses. A wrong one sets the connection's error.
type protocol interface {
	put(c *conn, key string, value []byte)
	stored(c *conn)
	get(c *conn, key string)
	value(c *conn) []byte
	increment(c *conn, key string, inSession bool)
	count(c *conn) []byte
}

type conn struct {
	*raw.Conn
	protocol
	session          string
	calls            int // of that session
	counted          int // by the last increment
	made, fromBase64 []byte
}

func dial(s *server) (*conn, error) {
	c, err := raw.Dial(s.Addr)
	return &conn{Conn: c, protocol: s.protocol, session: rand.Text()[:13]}, err
}

func (c *conn) wantValue(want []byte) {
	if got := c.value(c); c.Err == nil && !bytes.Equal(got, want) {
		c.Err = fmt.Errorf("a get has returned %q instead of %q", got, want)
	}
}

func (c *conn) wantHigherCount() {
	text := c.count(c)
	n, _ := strconv.Atoi(string(text)) // 0 is never higher
	if c.Err == nil && n <= c.counted {
		c.Err = fmt.Errorf("an increment has returned %q after %d", text, c.counted)
	}
	c.counted = n
}

// ayderHTTP gets values in base64 with their versions, as the libraries do.
type ayderHTTP struct{}

const (
	namespace = "/kv/bench/"
	head      = " HTTP/1.1\r\nHost: x\r\n" + testkit.DevToken
)

func (ayderHTTP) put(c *conn, key string, value []byte) {
	c.Add("PUT ", namespace, key, head+"Content-Length: ", strconv.Itoa(len(value)), "\r\n\r\n")
	c.Out = append(c.Out, value...)
}

func (ayderHTTP) stored(c *conn) { c.Want(c.HTTPBody(), `"synced":true`) }

func (ayderHTTP) get(c *conn, key string) { c.Add("GET ", namespace, key, head+"\r\n") }

func (ayderHTTP) value(c *conn) []byte {
	var err error
	c.fromBase64, err = base64.StdEncoding.AppendDecode(c.fromBase64[:0], field(c, `"value":"`, `"`))
	c.Err = cmp.Or(c.Err, err)
	return c.fromBase64
}

func (ayderHTTP) increment(c *conn, key string, inSession bool) {
	c.Add("PATCH ", namespace, key, "?increment=1")
	if !inSession {
		c.Add(head + "\r\n")
		return
	}
	c.calls++
	// The libraries end their keys with eight random letters, which cost the server the same as any others.
	c.Add("&idempotency_key=", c.session, ".", strconv.Itoa(c.calls), ".", c.session[:8],
		head+"Ayder-Session: first\r\n\r\n")
}

func (ayderHTTP) count(c *conn) []byte { return field(c, `"value":`, ",") }

// field reads a response, and returns what its body has between two texts.
func field(c *conn, before, after string) []byte {
	body := c.HTTPBody()
	c.Want(body, before)
	_, text, _ := bytes.Cut(body, []byte(before))
	text, _, _ = bytes.Cut(text, []byte(after))
	return text
}

type redisRESP struct{}

func (redisRESP) put(c *conn, key string, value []byte) {
	c.Add("*3\r\n$3\r\nSET\r\n$", strconv.Itoa(len(key)), "\r\n", key, "\r\n$", strconv.Itoa(len(value)), "\r\n")
	c.Out = append(append(c.Out, value...), "\r\n"...)
}

func (redisRESP) stored(c *conn) { c.Want(c.Line(), "+OK") }

func (redisRESP) get(c *conn, key string) {
	c.Add("*2\r\n$3\r\nGET\r\n$", strconv.Itoa(len(key)), "\r\n", key, "\r\n")
}

func (redisRESP) value(c *conn) []byte { return c.Sized(bytes.TrimPrefix(c.Line(), []byte("$")), 2) }

// Redis has no sessions, so its retry could count twice.
func (redisRESP) increment(c *conn, key string, _ bool) {
	c.Add("*2\r\n$4\r\nINCR\r\n$", strconv.Itoa(len(key)), "\r\n", key, "\r\n")
}

func (redisRESP) count(c *conn) []byte { return bytes.TrimPrefix(c.Line(), []byte(":")) }
