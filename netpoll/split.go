package netpoll

// Split returns a Handler that gives the connections for which Conn.Alt is true to alt, and all others to main.
// Loop.Context and Loop.Busy are main's. main starts first, and is the last to end a turn and to stop.
func Split(main, alt Handler) Handler { return &split{main, alt} }

type split struct{ main, alt Handler }

func (s *split) of(c *Conn) Handler {
	if c.alt {
		return s.alt
	}
	return s.main
}

func (s *split) Open(c *Conn)                 { s.of(c).Open(c) }
func (s *split) Data(c *Conn, buf []byte) int { return s.of(c).Data(c, buf) }
func (s *split) Writable(c *Conn)             { s.of(c).Writable(c) }
func (s *split) Timeout(c *Conn)              { s.of(c).Timeout(c) }
func (s *split) Close(c *Conn, err error)     { s.of(c).Close(c, err) }

func (s *split) Start(l *Loop) {
	s.main.Start(l)
	s.alt.Start(l)
}

func (s *split) BeforeWait(l *Loop) {
	s.alt.BeforeWait(l)
	s.main.BeforeWait(l)
}

func (s *split) Stop(l *Loop) {
	s.alt.Stop(l)
	s.main.Stop(l)
}
