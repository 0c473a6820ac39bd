package client

import (
	"bytes"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// produceQuickly is Produce for the usual case: a connection is open, and the server stores the message promptly. It
// sets up no watchdog and decodes no JSON, which together would add a tenth to the latency of a fast disk.
//
// In any other case it returns false. If it has sent the request by then, it also returns the connection, on which the
// first ordinary attempt goes on waiting. So nothing is sent twice on its account.
func (c *Client) produceQuickly(topic string, m *Message, options []ProduceOption) (Position, *directConn, bool) {
	s := c.clientFor(&Request{name: topic}).current.Load()
	token, fresh := c.tokens.fresh()
	if _, rocket := c.rockets.Load(topic); rocket || !fresh || len(m.Value) > directBytesMax {
		return Position{}, nil, false
	}
	conn := s.idle.take()
	if conn == nil {
		return Position{}, nil, false
	}
	var key, state, more string
	chosen := false
	for _, o := range options {
		if o.name == keyParameter {
			key, chosen = url.QueryEscape(o.value), true
		} else if o.name != "" {
			more = "&" + o.name + "=" + o.value
		}
	}
	if !chosen {
		conn.session = c.sessions.pop().next()
		key, state = conn.session.key, firstAttempt
	}
	if m.Key != nil {
		more += "&key=" + url.QueryEscape(string(m.Key))
	}
	conn.usedAt, conn.token = time.Now(), token
	_ = conn.SetReadDeadline(conn.usedAt.Add(quickWait))
	uri := "/broker/topics/" + url.PathEscape(topic) + "/produce?" + keyParameter + "=" + key + more
	conn.write(http.MethodPost, uri, token, state, nil, m.Value)
	_, _ = conn.in.Peek(1) // The ordinary attempt meets any error again.
	response, _ := conn.in.Peek(conn.in.Buffered())
	at, ok := readPosition(response)
	if !ok {
		return Position{}, conn, false
	}
	if bytes.Contains(response, []byte("\r\n"+clusterHeader+":")) {
		c.learnFrom(s)
	}
	if !chosen {
		c.sessions.push(conn.session)
	}
	reportDuplicate(options, chosen && bytes.Contains(response, []byte(`"duplicate":true`)))
	conn.in.Reset(conn.Conn)
	conn.release()
	s.client.preferLeader(s)
	return at, nil, true
}

// readPosition accepts only one whole success, as the server writes it, on a connection that stays open.
func readPosition(response []byte) (Position, bool) {
	head, body, _ := bytes.Cut(response, []byte("\r\n\r\n"))
	length, hasLength := numberAfter(head, "\r\nContent-Length: ")
	offset, hasOffset := numberAfter(body, `{"ok":true,"offset":`)
	partition, hasPartition := numberAfter(body, `,"partition":`)
	return Position{int(partition), offset}, hasLength && hasOffset && hasPartition && length == uint64(len(body)) &&
		bytes.HasPrefix(head, []byte("HTTP/1.1 200 ")) && !bytes.Contains(head, []byte("close"))
}

func numberAfter(text []byte, prefix string) (uint64, bool) {
	_, text, _ = bytes.Cut(text, []byte(prefix))
	digits := len(text) - len(bytes.TrimLeft(text, "0123456789"))
	n, err := strconv.ParseUint(string(text[:digits]), 10, 64)
	return n, err == nil
}
