package api

import (
	"strings"

	"ayder/api/coding"
	"ayder/api/proxy"
	"ayder/api/wire"
	"ayder/broker"
)

// codecs are what a read has asked to be compressed with.
//
// Accept-Encoding does not count. Most clients send it by default, and on a fast network compression makes them slower.
// Libraries use a header, which older servers ignore. It does not apply to streams of lines or events, because an older
// follower would pass it on, and then search the compressed response for the ends of lines.
type codecs struct{ page, stream coding.Codec }

func asCodec() paramForm {
	valid := func(v []byte) bool { return string(v) == "gzip" || string(v) == "zstd" }
	return textForm("gzip or zstd", valid, func(a *args, v []byte) { a.codec = coding.First(v) })
}

func (x *exchange) readCodecs() error {
	a := &x.args
	x.conn.codecs = codecs{}
	switch pagesAsLines := a.streamMs > 0 && wire.Preferred(x.req.Accept) == wire.LinesType; {
	case !x.route.params.has(pCompress):
	case pagesAsLines && a.has(pCompress):
		return wire.ErrBadParameter.With("compress with stream_ms needs %s in Accept", wire.PageType)
	case a.has(pCompress):
		x.conn.codecs.page = a.codec
		if _, forwarded := proxy.Forwarded(x.req); !forwarded { // The client's node adds heartbeats, so it compresses.
			x.conn.codecs.stream = a.codec
		}
	case !pagesAsLines:
		x.conn.codecs.page = coding.First(x.req.Lookup("ayder-compress"))
	}
	return nil
}

// finishedPage is the answer to a pageRead, as it is sent.
type finishedPage struct {
	reply
	codec      coding.Codec // of the body
	plainBytes int
}

func (l *loop) finishPage(r pageRead) finishedPage {
	answer := r.reply(l)
	return finishedPage{reply: answer, plainBytes: len(answer.body)}
}

func (x *exchange) compresses(p *finishedPage) bool {
	return x.conn.codecs.page != coding.None && p.plainBytes >= coding.PageBytesMin
}

// sendCompressed is sendPooled after a worker has compressed the page, if that pays. The page keeps its claim
// meanwhile, and only a running worker has a second buffer.
func (l *loop) sendCompressed(x detachedRequest, r pageRead, p finishedPage) {
	codec, buffers := x.conn.codecs.page, l.server.broker.Buffers()
	l.broker.Render(func(broker.Reader) error {
		text := append(p.body, p.ending()...)
		out, pays := codec.Page(buffers.Get(coding.Bound(len(text))), text)
		if !pays {
			buffers.Put(out)
			return nil
		}
		buffers.Put(text)
		p.body, p.codec = buffers.Fit(out), codec
		p.exact = true
		p.header = strings.Replace(p.header, "ETag: ", "ETag: W/", 1) + codec.Header() + "Vary: Ayder-Compress\r\n"
		return nil
	}, func(error) {
		l.countCompressed(p.plainBytes, len(p.body))
		l.sendPooled(x, r, &p)
	})
}

func (l *loop) countCompressed(in, out int) {
	l.counters.CompressionIn.Add(uint64(in))
	l.counters.CompressionOut.Add(uint64(out))
}
