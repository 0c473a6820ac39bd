package netpoll

import (
	"reflect"

	"github.com/tidwall/evio"
)

// descriptors reads two private fields of evio's connection. go.mod pins the layout, and the conformance suite fails on
// its first connection if the fields are ever renamed:
//
//	type conn struct { fd int; loop *loop; … }
//	type loop struct { poll *internal.Poll; … }
//	type Poll struct { fd int; … }
func descriptors(ec evio.Conn) (fd, poll int) {
	conn := reflect.ValueOf(ec).Elem()
	fd = int(conn.FieldByName("fd").Int())
	poll = int(conn.FieldByName("loop").Elem().FieldByName("poll").Elem().FieldByName("fd").Int())
	return fd, poll
}
