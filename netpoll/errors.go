package netpoll

import "errors"

var (
	// ErrAborted is what Close gets for a connection that Abort ended.
	ErrAborted = errors.New("netpoll: connection aborted by the server")
	// ErrShutdown is what Close gets when Shutdown's context was done before the connection was.
	ErrShutdown = errors.New("netpoll: connection aborted by shutdown")
	// ErrFlushTimeout is what Close gets when the peer did not take the output after CloseWhenSent.
	ErrFlushTimeout = errors.New("netpoll: peer is not reading its output")
	// ErrMoved is what Close gets for a connection that goes on in another loop (Conn.Move).
	ErrMoved = errors.New("netpoll: connection moved to another loop")
	// ErrUnsupported is in the error of Listen when the wanted backend cannot work here.
	ErrUnsupported = errors.New("netpoll: backend unavailable")
)
