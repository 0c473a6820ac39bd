package server

import "ayder/tier/remote"

// newTierReader may be called before the log is open.
func (st *store) newTierReader() *remote.Reader {
	return remote.New(remote.Options{
		Store: st.o.TierStore, Engine: st.engine, NewReader: st.newReader, Memory: st.o.Config.Budget(),
		Loops: st.o.Config.Loops, Logger: st.o.Logger, Clock: st.o.Clock, Background: background,
	})
}

// TierReader is for tests that count what reading evicted messages takes.
func (s *Server) TierReader() *remote.Reader { return s.store.remote }
